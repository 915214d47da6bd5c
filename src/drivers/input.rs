//! What each line of a driver causes.

use gatewayd_base::polling::{Context, Reading};
use gatewayd_base::time::Mono;
use gatewayd_documents::DriverTest;

use crate::Outbox;
use crate::connection::Request;
use crate::driver::Driver;
use crate::line::{self, Line, LineBuffer, ReadingLine, Reply};
use crate::settings::{safe_text, safe_warning};
use crate::status::Failure;

impl Driver {
    pub fn receive(&mut self, context: Context, bytes: &[u8], outbox: &mut Outbox) {
        let Some(connection) = &mut self.connection else { return };
        connection.count_input(context.now, bytes);
        if connection.is_throttled() {
            self.tally.failures[Failure::Flood as usize] += 1;
            self.tally.recent_floods.add(context.now, 1, self.config.every.unwrap_or_default());
        }

        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            if let Some(connection) = &mut self.connection
                && let Some(line) = connection.buffer.push(piece, self.line_bytes_max)
            {
                self.take_line(context, &line, outbox);
            }
        }
    }

    fn take_line(&mut self, context: Context, line: &LineBuffer, outbox: &mut Outbox) {
        let now = context.now;
        let Some(connection) = &mut self.connection else { return };
        let follows_unfinished = std::mem::replace(&mut connection.was_line_unfinished, line.is_unfinished());
        let bytes = line.content();
        let (failure, why) = if line.is_cut {
            (Failure::Limit, format!("is longer than {} bytes", self.line_bytes_max))
        } else if bytes.is_empty() {
            return;
        } else if bytes == connection.request_line {
            let why = "repeats the gateway's request: turn the echo off";
            return self.note_bad_line(now, Failure::Malformed, why.to_owned());
        } else if follows_unfinished && line.is_indented() && bytes.starts_with(b"{") {
            // The last element of a list is a whole object, but not a reading.
            (Failure::Malformed, line::FRAGMENT.to_owned())
        } else {
            match line::parse(bytes, &self.config) {
                Ok(Line::Reading(reading)) => return self.take_reading(context, reading, outbox),
                Ok(Line::Problem { text, levels }) => {
                    return self.take_problem(now, &text, levels.as_deref(), outbox);
                }
                Ok(Line::Reply(reply)) => return self.take_reply(now, reply, outbox),
                Err(why) => (Failure::Malformed, why),
            }
        };

        // A broken object was probably meant as the answer, so the next cycle may ask again. Other text is probably
        // a log line, and must not keep a driver that hangs alive.
        if bytes.starts_with(b"{") {
            self.note_answer(now);
            self.fail_test(&format!("the driver's line {why}"), outbox);
        }
        self.note_bad_line(now, failure, why);
    }

    fn take_reading(&mut self, context: Context, reading: ReadingLine<'_>, outbox: &mut Outbox) {
        let now = context.now;
        let request = self.note_answer(now);
        self.tally.problem = None;
        if let Some((warning, connection)) = reading.warning.zip(self.connection.as_mut()) {
            connection.warning = (!warning.is_empty()).then(|| safe_warning(&self.config, &warning));
        }

        let error = reading.first_error.map(|error| safe_text(&self.config, &error));
        let topic = match self.topics.note_reading(now, reading.levels.as_deref(), error.clone()) {
            Ok(topic) => topic,
            Err((failure, why)) => {
                self.fail_test(&format!("the driver's line {why}"), outbox);
                return self.note_bad_line(now, failure, why);
            }
        };
        if let Some(units) = reading.units
            && let Err(why) = self.topics.note_units(&topic, units)
        {
            self.note_bad_line(now, Failure::Limit, why);
        }
        self.tally.failures[Failure::NoValue as usize] += reading.error_count;

        if self.test.is_some() && (request.is_some() || reading.body.is_some()) {
            let result = DriverTest {
                error: error.map(|error| format!("the reading lacks fields, such as {error}")),
                topic: Some(topic.to_string()),
                payload: reading.body.clone(),
                warning: self.connection.as_ref().and_then(|connection| connection.warning.clone()),
                units: self.topics.known[&topic].units.clone(),
                ..DriverTest::default()
            };
            self.end_test(result, outbox);
        }

        let Some((body, connection)) = reading.body.zip(self.connection.as_mut()) else { return };
        if !self.config.enabled || request == Some(Request::TestRead) {
            return;
        }
        // A driver that only answers needs no pause, since it is not asked. So its set-points keep working.
        if context.is_held_back && request.is_none() {
            connection.waits_for_flash = true;
            connection.held_since.get_or_insert(now);
        }
        self.writes.take_reading(&topic, &body, outbox);

        self.tally.published += 1;
        outbox.readings.push_back(Reading {
            publisher: self.publisher.clone(),
            reread_of: connection.note_reading(&topic),
            topic,
            body: body.into_bytes(),
        });
    }

    fn take_problem(&mut self, now: Mono, text: &str, levels: Option<&str>, outbox: &mut Outbox) {
        let text = safe_text(&self.config, text);
        self.note_answer(now);
        self.fail_test(&text, outbox);
        self.tally.failures[Failure::Problem as usize] += 1;

        // The reading of one device must not end the problem of another.
        let name = levels.and_then(|_| self.topics.note_reading(now, levels, None).ok());
        match name.and_then(|name| self.topics.known.get_mut(&name)) {
            Some(topic) => topic.problem = Some(text),
            None => self.tally.problem = Some(text),
        }
    }

    fn take_reply(&mut self, now: Mono, mut reply: Reply<'_>, outbox: &mut Outbox) {
        let Some(connection) = &mut self.connection else { return };
        if !matches!(connection.request, Some((Request::Write, _)))
            || reply.number != connection.request_number
        {
            return self.note_bad_line(
                now,
                Failure::Malformed,
                "has a _reply that no write waits for".to_owned(),
            );
        }
        connection.request = None;
        connection.silent_at = connection.held_since.unwrap_or(now) + self.config.silence_max();
        connection.answered_at = Some(now);

        for reason in reply.refused.iter_mut().chain(&mut reply.unknown) {
            *reason = safe_text(&self.config, reason);
        }
        if self.writes.take_reply(reply, outbox) && self.config.every.is_some() {
            connection.reread_at = Some(now);
        }
    }

    /// Notes that the driver is alive. Returns the read that it has thereby answered.
    fn note_answer(&mut self, now: Mono) -> Option<Request> {
        let connection = self.connection.as_mut()?;
        // The end of a hold adds its whole length.
        connection.silent_at = connection.held_since.unwrap_or(now) + self.config.silence_max();
        self.tally.outage = None;
        self.tally.answered_at = Some(now);

        let (request, sent_at) = connection.request.take_if(|(request, _)| *request != Request::Write)?;
        connection.answered_at = Some(now);
        self.tally.last_read_took = Some(now.since(sent_at));
        Some(request)
    }

    /// `why` ends the sentence "a line …".
    pub fn note_bad_line(&mut self, now: Mono, failure: Failure, why: String) {
        self.tally.failures[failure as usize] += 1;
        self.tally.recent_bad_lines.add(now, 1, self.config.every.unwrap_or_default());
        self.tally.last_bad_line = why;
    }
}
