//! Lists of sessions, topics, retained messages, exchanges, bindings and users, and the verbs that remove.

use serde_json::{Value, json};

use crate::daemon::Daemon;
use crate::support::http::{Answer, Request, get, publish};
use crate::support::mqtt::{Client, leave_session};
use crate::support::verbs::{done, printed, run};

/// One member of each row.
fn column(answer: &Answer, member: &str) -> Value {
    answer.json().as_array().unwrap().iter().map(|row| row[member].clone()).collect()
}

fn total(answer: &Answer) -> usize {
    answer.head.lines().find_map(|line| line.strip_prefix("x-total-count: ")).unwrap().parse().unwrap()
}

#[test]
fn a_retired_device_s_session_is_found_and_removed_for_good() {
    let mut daemon = Daemon::started("sessions", "[queue.session]\nmessages_max = 2");
    leave_session(&daemon, "retired", "plant/#");
    let _present = Client::named(&daemon, "present").subscribed("$share/g/valves/+", 1);
    for _ in 0..5 {
        publish(&daemon, "topic=plant/a", "1");
    }
    assert_eq!(run(&daemon, &["status", "--check"]).0, Some(1));
    assert_eq!(column(&get(&daemon, "/api/v1/sessions"), "connected"), json!([true, false]));
    assert_eq!(column(&get(&daemon, "/api/v1/queues?kind=regular"), "name"), json!(["retired"]));
    let offline = &get(&daemon, "/api/v1/sessions?state=offline").json()[0];
    assert_eq!([&offline["ready"], &offline["dropped"]], [2, 3]);
    assert_eq!(offline["last_disconnect"]["reason"], "disconnect");
    let shown = printed(&daemon, &["session", "show", "retired"]);
    assert!(shown.contains("LAST DISCONNECT\n") && shown.contains("retired  plant/#  1"), "{shown}");
    let matching = get(&daemon, "/api/v1/subscriptions?topic=valves/3");
    assert_eq!(column(&matching, "filter"), json!(["$share/g/valves/+"]));

    assert_eq!(printed(&daemon, &["session", "rm", "retired"]), "removed the session and its 2 messages\n");
    done(&daemon, &["session", "rm", "present"]);
    assert_eq!(column(&get(&daemon, "/api/v1/disconnects"), "reason"), json!(["kicked", "disconnect"]));
    daemon.kill_and_restart();
    assert_eq!(get(&daemon, "/api/v1/sessions").json(), json!([]));
    assert_eq!(run(&daemon, &["status", "--check"]).0, Some(0));
    assert_eq!(column(&get(&daemon, "/api/v1/losses"), "messages"), json!([3]));
    assert_eq!(run(&daemon, &["session", "rm", "retired"]).0, Some(1));
}

#[test]
fn retained_messages_are_listed_and_cleared_without_a_word_to_subscribers() {
    let mut daemon = Daemon::started("retained", "");
    let mut client = Client::named(&daemon, "plc");
    (0..1200).for_each(|number| client.send(&format!("old/{number:04}"), "1", 0, true));
    client.send("new/a", "2", 1, true);
    client.wait_acknowledged();
    let (_, out, err) = run(&daemon, &["retained", "ls"]);
    assert_eq!(out.lines().count(), 1001);
    assert_eq!(err, "there are 1201 rows in all; --offset 1000 shows the next\n");
    client.send("new/a", "on", 1, true);
    client.wait_acknowledged();
    let listed = printed(&daemon, &["retained", "ls", "new/#"]);
    assert!(["2B", "on"].iter().all(|cell| listed.split_whitespace().any(|word| word == *cell)), "{listed}");
    let mut subscriber = Client::new(&daemon).subscribed("old/0007", 1);
    assert_eq!(subscriber.receive(), "1");
    assert_eq!(printed(&daemon, &["retained", "rm", "old/#"]), "deleted 1200 retained messages\n");
    client.publish("old/0007", "next");
    assert_eq!(subscriber.receive(), "next");
    daemon.kill_and_restart();
    let left = get(&daemon, "/api/v1/retained");
    assert_eq!(
        [column(&left, "topic"), column(&left, "client_identifier")],
        [json!(["new/a"]), json!(["plc"])]
    );
    assert!(run(&daemon, &["retained", "rm", "a/#/b"]).2.contains("before its last level"));
}

#[test]
fn the_tree_has_each_level_once_on_any_page() {
    let daemon = Daemon::started("tree", "");
    let mut client = Client::new(&daemon);
    for topic in ["a", "a-b", "a/x", "a/x", "a/y/z", "/lead", "b/", "c/d"] {
        client.send(topic, topic, 1, topic == "a");
    }
    client.wait_acknowledged();
    let level = |parameters: &str| get(&daemon, &format!("/api/v1/topics/tree?{parameters}"));
    let root = level("");
    assert_eq!(column(&root, "name"), json!(["", "a", "a-b", "b", "c"]));
    assert_eq!(column(&root, "topics_below"), json!([1, 2, 0, 1, 1]));
    assert_eq!(column(&root, "messages"), json!([1, 4, 1, 1, 1]));
    assert_eq!([&root.json()[1]["last"]["payload"], &root.json()[1]["retained"]["payload"]], ["a", "a"]);
    for offset in 0..5 {
        let page = level(&format!("offset={offset}&limit=1"));
        assert_eq!((page.json(), total(&page)), (json!([root.json()[offset]]), 5));
    }
    assert_eq!(column(&level("parent="), "topic"), json!(["/lead"]));
    assert_eq!(column(&level("parent=a"), "topic"), json!(["a/x", "a/y"]));
    assert_eq!(column(&level("search=Z"), "topics_below"), json!([1]));
    let overview = get(&daemon, "/api/v1/overview").json();
    let received =
        overview["minutes"].as_array().unwrap().iter().map(|one| one["received"].as_u64().unwrap());
    assert_eq!((received.sum::<u64>(), &overview["topics"]), (8, &json!(7)));
}

#[test]
fn twenty_thousand_topics_and_long_lists_of_subscriptions_are_paged() {
    let daemon = Daemon::started("many", "");
    let mut client = Client::new(&daemon);
    (0..20_000).for_each(|number| client.send(&format!("p/{:04}/{}", number / 5, number % 5), "1", 0, false));
    client.publish("q", "1");
    let page = get(&daemon, "/api/v1/topics/tree?parent=p&offset=3998");
    assert_eq!((column(&page, "topics_below"), total(&page)), (json!([5, 5]), 4000));
    let page = get(&daemon, "/api/v1/topics?topic=p/%2B/4&offset=3999");
    assert_eq!((column(&page, "topic"), total(&page)), (json!(["p/3999/4"]), 4000));
    let _subscribers = ["a", "b"].map(|name| {
        (0..300).fold(Client::named(&daemon, name), |client, number| {
            client.subscribed(&format!("{number:03}"), 0)
        })
    });
    let page = get(&daemon, "/api/v1/subscriptions?offset=511&limit=2");
    assert_eq!((column(&page, "filter"), total(&page)), (json!(["211", "212"]), 600));
}

#[test]
fn lists_keep_the_caller_s_rights() {
    let mut daemon = Daemon::new("list-rights", "");
    let acl = "user ann\ntopic #\nqueue *\nuser bob\ntopic read pay/bob\ntopic open/#\n";
    let users = daemon.write_users(&["ann", "bob", "eve"], acl);
    daemon.configure(
        &(users + "admins = ['ann', 'by-certificate']\noperators = ['bob', 'ann']\nviewers = ['eve']"),
    );
    daemon.start_listening();
    let ask = |user: &str, method, target: &str| {
        let request = Request::new(method, &format!("/api/v1/{target}"));
        request.login(&format!("{user}:secret")).body("1").send(&daemon)
    };
    for topic in ["pay/ann", "pay/bob", "open/a", "secret"] {
        assert_eq!(ask("ann", "POST", &format!("publish?retain=true&topic={topic}")).status, 200);
    }
    for list in ["topics", "retained"] {
        assert_eq!(column(&ask("bob", "GET", list), "topic"), json!(["open/a", "pay/bob"]));
        assert_eq!(total(&ask("eve", "GET", list)), 0);
    }
    assert_eq!(column(&ask("bob", "GET", "topics/tree"), "topics_below"), json!([1, 1]));
    assert_eq!(ask("eve", "DELETE", "retained?topic=%23").status, 403);
    assert_eq!(ask("bob", "DELETE", "retained?topic=%23").json(), json!({ "cleared": 1, "denied": 1 }));
    let refused = ask("bob", "DELETE", "retained?topic=%23");
    assert!(refused.status == 403 && refused.body.contains("the right to publish"), "{}", refused.body);
    assert_eq!(ask("bob", "DELETE", "retained?topic=secret").json(), json!({ "cleared": 0, "denied": 0 }));

    let users = ask("ann", "GET", "users");
    assert_eq!(column(&users, "role"), json!(["admin", "operator", "admin", "viewer"]));
    assert_eq!(column(&users, "has_password"), json!([true, true, false, true]));
    assert!(!users.body.contains('$') && printed(&daemon, &["user", "ls"]).contains("by-certificate"));

    assert_eq!(ask("ann", "PUT", "queues/jobs?topic=jobs/%2B").status, 200);
    let bindings = printed(&daemon, &["binding", "ls", "--queue", "jobs"]);
    assert!(bindings.contains("amq.topic  jobs.*  queue"), "{bindings}");
    let exchanges = ask("eve", "GET", "exchanges?search=topic");
    assert_eq!([column(&exchanges, "kind"), column(&exchanges, "bindings")], [json!(["topic"]), json!([1])]);
    assert_eq!(ask("eve", "GET", "bindings").status, 403);
}
