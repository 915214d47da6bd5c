//! Seeded arrivals, ends and departures of queries, against a plain queue.

use std::collections::VecDeque;
use std::sync::mpsc as blocking;

use gatewayd_base::random::Random;
use gatewayd_series::{Account as _, QueryError};
use tokio::task::{JoinHandle, LocalSet};
use tokio::time::sleep;

use super::*;

const SHARE: usize = 1000;
const PATIENCE: Duration = Duration::from_secs(30);

type Answer = JoinHandle<Result<Vec<u8>, PieceError>>;

fn ticket() -> QueryTicket {
    QueryTicket {
        line: QueryLine::new(),
        threads: [SHARE; 2].map(|count| Arc::new(Semaphore::new(count))),
        hang_up: Arc::default(),
    }
}

fn ask(ticket: &QueryTicket, limit: Duration, job: Job) -> Answer {
    let started = ticket.clone().run(Some(limit), job);
    tokio::task::spawn_local(async move {
        let mut pieces = started.await?;
        let mut answer = Vec::new();
        while let Some(piece) = pieces.recv().await {
            answer.extend(piece?);
        }
        Ok(answer)
    })
}

fn small() -> Job {
    Box::new(|running| {
        running.check()?;
        running.send(b"small".to_vec());
        Ok(())
    })
}

/// A query that is large by its work, and ends when it is told to.
struct Large {
    answer: Answer,
    has_turn: mpsc::UnboundedReceiver<()>,
    end: blocking::Sender<()>,
}

impl Large {
    fn ask(ticket: &QueryTicket, limit: Duration) -> Self {
        let (tell, has_turn) = mpsc::unbounded_channel();
        let (end, ended) = blocking::channel();
        let job: Job = Box::new(move |running| {
            running.send(b"begin ".to_vec());
            (0..2000).try_for_each(|_| running.check())?;
            tell.send(()).ok();
            ended.recv().ok();
            running.send(b"end".to_vec());
            Ok(())
        });
        Self { answer: ask(ticket, limit, job), has_turn, end }
    }
}

/// Waits until no attempt runs, and so many large queries run or wait.
async fn settle(ticket: &QueryTicket, count: usize) {
    let settled = async {
        while ticket.line.attempts.available_permits() < ATTEMPTS_MAX
            || ticket.threads[1].available_permits() != SHARE - count
        {
            sleep(Duration::from_millis(1)).await;
        }
    };
    timeout(PATIENCE, settled).await.unwrap();
}

#[tokio::test]
async fn two_large_queries_run_and_the_others_follow_in_order_while_small_ones_pass() {
    let story = async {
        let ticket = ticket();
        let mut random = Random::new(99);
        let mut below = |bound: usize| usize::try_from(random.below(bound as u64)).unwrap();
        let mut running: Vec<Large> = Vec::new();
        let mut waiting: VecDeque<Large> = VecDeque::new();
        for _ in 0..100 {
            match below(8) {
                0..4 => waiting.push_back(Large::ask(&ticket, PATIENCE * 10)),
                4 | 5 if !running.is_empty() => {
                    let Large { answer, end, .. } = running.remove(below(running.len()));
                    drop(end);
                    assert_eq!(answer.await.unwrap().unwrap(), b"begin end");
                }
                6 if !waiting.is_empty() => waiting.remove(below(waiting.len())).unwrap().answer.abort(),
                _ => assert_eq!(ask(&ticket, PATIENCE, small()).await.unwrap().unwrap(), b"small"),
            }

            settle(&ticket, running.len() + waiting.len()).await;
            if running.len() < 2
                && let Some(mut next) = waiting.pop_front()
            {
                timeout(PATIENCE, next.has_turn.recv()).await.unwrap().unwrap();
                running.push(next);
            }
            assert!(waiting.iter().all(|query| query.has_turn.is_empty()));
        }
    };
    LocalSet::new().run_until(story).await;
}

#[tokio::test]
async fn a_query_with_much_memory_or_output_waits_until_its_time_limit() {
    let story = async {
        let ticket = ticket();
        let _running = [(); 2].map(|()| Large::ask(&ticket, PATIENCE));
        settle(&ticket, 2).await;
        let jobs: [Job; 2] = [
            Box::new(|running| Ok(running.take(20 << 20)?)),
            Box::new(|running| Ok(running.send(vec![0; 1 << 20]).then_some(()).ok_or(QueryError::Gone)?)),
        ];
        for job in jobs {
            let error = ask(&ticket, Duration::from_millis(50), job).await.unwrap().unwrap_err();
            assert!(error.to_string().contains("while it waited"), "{error}");
        }
    };
    LocalSet::new().run_until(story).await;
}

#[tokio::test]
async fn unread_answers_hold_up_no_query() {
    let story = async {
        let ticket = ticket();
        let mut unread = Vec::new();
        for _ in 0..TURNS_MAX {
            let export: Job = Box::new(|running| {
                while running.send(vec![0; 64 << 10]) {}
                Ok(())
            });
            unread.push(ticket.clone().run(None, export).await.unwrap());
        }
        for _ in 0..2 * ATTEMPTS_MAX {
            unread.push(ticket.clone().run(None, small()).await.unwrap());
        }
        let at_once: Job = Box::new(|_| Ok(()));
        unread.push(ticket.clone().run(Some(Duration::ZERO), at_once).await.unwrap());

        assert!(Large::ask(&ticket, PATIENCE).has_turn.recv().await.is_some());
        timeout(PATIENCE, ticket.hang_up.notified())
            .await
            .expect("the time limit ends a small query's connection too");
    };
    LocalSet::new().run_until(story).await;
}
