//! The guards on every way in. The cases are Python functions in `cases/`; each starts its own gateway.

use std::process::Command;

fn run(module: &str, case: &str) {
    let done = Command::new(".venv/bin/python")
        .args([
            "-B",
            "tests/program/security/cases/harness.py",
            crate::daemon::program(),
            env!("CARGO_TARGET_TMPDIR"),
            module,
            case,
        ])
        .output()
        .expect("scripts/setup makes .venv");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

macro_rules! cases {
    ($module:ident: $($case:ident,)+) => {$(
        #[test]
        fn $case() {
            run(stringify!($module), stringify!($case));
        }
    )+};
}

cases! { matrix:
    every_way_gives_every_caller_the_same_rights,
    a_reload_reaches_connected_clients_on_every_way,
    the_first_users_and_rules_reach_those_who_were_there,
    a_reload_tags_topics_that_are_known_already,
    a_new_authority_ends_the_old_ones_clients,
    revoked_certificates_leave_and_stay_out,
    revocation_lists_are_checked_for_signature_and_dates,
    a_revoked_intermediate_in_client_ca_signs_for_nobody,
    each_role_opens_its_routes_and_those_below,
    files_are_private_whatever_the_umask,
    a_unix_listener_has_its_own_mode_and_group,
}

cases! { doors:
    foreign_pages_get_nothing_from_the_browser,
    a_foreign_page_gets_past_a_websocket_only_with_a_password,
    a_real_browser_lends_its_login_to_listed_pages_only,
    a_proxy_does_not_make_strangers_local,
    http_1_1_needs_one_host,
    indirect_ways_into_a_queue_need_the_right_of_the_direct_one,
    a_ticket_does_not_outlive_its_certificate,
    a_neighbour_locks_no_device_out_and_a_new_password_lifts_a_lock,
    the_audit_log_names_user_address_and_way,
    passwords_without_tls_beyond_loopback_are_warned_of,
    paho_c_gets_a_burst_over_websocket,
    systemd_hands_over_unix_sockets_and_listens_in_the_abstract,
}

cases! { owners:
    a_session_is_its_user_s_until_it_is_released,
    a_fleet_keeps_its_sessions_when_logins_come_or_go,
    a_share_chooses_among_members_who_may_read,
    retained_values_need_their_publisher_s_right,
    offline_sessions_keep_no_clean_client_out,
    an_operator_lifts_a_lockout,
    bans_hold_on_every_way_across_a_restart_and_end,
}

cases! { crowds:
    nameless_connections_shut_nobody_out,
    one_user_does_not_take_all_follower_places,
    rightful_logins_overtake_wrong_passwords,
    at_connections_max_every_protocol_tells_the_reason,
    the_soft_limit_of_descriptors_is_raised,
    out_of_descriptors_the_store_and_the_operator_go_on,
}

cases! { hardships:
    consumed_messages_push_no_waiting_ones_out_of_memory,
    a_start_four_years_ahead_deletes_no_reading,
    a_full_disk_drops_the_oldest_and_leaves_no_hole,
    a_delivered_backlog_gives_its_room_back,
    a_bystander_overtakes_a_burst_into_a_wide_fanout,
    a_count_over_two_thousand_series_ends,
    a_lone_sensor_does_not_pay_for_an_earlier_burst,
}
