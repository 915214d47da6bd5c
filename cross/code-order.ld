/* Written by order_code.py; README.md says when and how. */
SECTIONS {
  .text.single_readings : { *(
    .text.*AlarmMessage*8is_alarm* .text.*Alarms*12note_entered* .text.*Alarms*12take_verdict* .text.*Alarms*3add* .text.*Alarms*4read* .text.*Alarms*9fire_next* .text.*Amqp091Link*12poll_timeout*
    .text.*Amqp091Link*5offer* .text.*Amqp091Link*7receive* .text.*Arc*7release* .text.*AtomicWaker*15register_by_ref* .text.*Backlog*21mark_salvage_reported* .text.*BacklogContext*12poll_backlog*
    .text.*BacklogContext*12review_stuck* .text.*BatchBuilder*4push* .text.*BatchBuilder*6finish* .text.*Box*10hash_slice* .text.*Broker*10loss_spans* .text.*Broker*10note_entry*
    .text.*Broker*11await_batch* .text.*Broker*11next_serial* .text.*Broker*11queue_facts* .text.*Broker*12is_congested* .text.*Broker*12match_queues* .text.*Broker*12request_sync*
    .text.*Broker*12spool_bounds* .text.*Broker*12spool_queues* .text.*Broker*13find_for_poll* .text.*Broker*14handle_timeout* .text.*Broker*14oldest_reading* .text.*Broker*14review_account*
    .text.*Broker*15release_replies* .text.*Broker*15set_bypass_open* .text.*Broker*18keep_common_bounds* .text.*Broker*18unsettled_readings* .text.*Broker*19is_memo_share_below*
    .text.*Broker*20share_reading_memory* .text.*Broker*20update_passed_counts* .text.*Broker*21stop_holding_up_spool* .text.*Broker*25free_withheld_identifiers* .text.*Broker*5route*
    .text.*Broker*7take_in* .text.*Broker*8get_with* .text.*Bytes*15copy_from_slice* .text.*Bytes*8split_to* .text.*CachedParkThread*5waker* .text.*Change*11store_tails* .text.*CharSearcher*10next_match*
    .text.*Charset*6decode* .text.*ClientSockets*3get* .text.*ClientSockets*7receive* .text.*ClientSockets*8try_send* .text.*ClockFaults*13begin_message* .text.*ClockWait*5holds* .text.*Collector*4note*
    .text.*Collector*6ingest* .text.*Condition*10judge_with* .text.*Connection*3owe* .text.*Connection*4send* .text.*ConnectionTask*3run* .text.*Connector*13close_overdue* .text.*Context*13park_internal*
    .text.*Context*16has_pending_work* .text.*Context*4park* .text.*Core*9next_task* .text.*Deadlines*7pop_due* .text.*Decoder*13note_encoding* .text.*Decoder*3add* .text.*Decoder*3new*
    .text.*Decoder*6add_at* .text.*Decoder*6decode* .text.*Decoder*6fields* .text.*Decoder*8document* .text.*DeviceClocks*6decide* .text.*Dialer*5round* .text.*DisallowBlockInPlaceGuard*4drop*
    .text.*Drain*4fold* .text.*Driver*13park_internal* .text.*Driver*4turn* .text.*Driver*7process* .text.*Entry*19escalation_deadline* .text.*EssentialsPacer*8deadline* .text.*Estimates*4find*
    .text.*Estimates*4poll* .text.*Faults*9into_list* .text.*Feed*4trim* .text.*Feed*8readings* .text.*Files*12should_apply* .text.*FolderFile*5write* .text.*FolderFile*9sync_data*
    .text.*Followers*9next_page* .text.*Frame*6method* .text.*Gateway*10begin_turn* .text.*Gateway*10mark_dirty* .text.*Gateway*11close_batch* .text.*Gateway*12poll_timeout* .text.*Gateway*12report_peeks*
    .text.*Gateway*12series_batch* .text.*Gateway*13refresh_rates* .text.*Gateway*14handle_or_keep* .text.*Gateway*14handle_packets* .text.*Gateway*14handle_timeout* .text.*Gateway*14resume_replied*
    .text.*Gateway*15backlog_request* .text.*Gateway*15release_packets* .text.*Gateway*15review_problems* .text.*Gateway*16resume_congested* .text.*Gateway*4sent* .text.*Gateway*5drain*
    .text.*Gateway*5serve* .text.*Gateway*6output* .text.*Gateway*9persisted* .text.*Gauges*10is_pressed* .text.*Gauges*14is_hotter_than* .text.*Gauges*14is_nearly_full* .text.*Gauges*16backlog_deadline*
    .text.*GroupCommit*19try_wait_occasional* .text.*GroupCommit*8try_wait* .text.*GroupCommit*9publisher* .text.*GuardedFile*5write* .text.*Handle*10reregister* .text.*Handle*11wake_by_ref*
    .text.*Handle*15process_at_time* .text.*HashMap*3get* .text.*HashMap*7get_mut* .text.*Held*3new* .text.*History*4trim* .text.*Inject*3pop* .text.*Instant*7elapsed* .text.*Item*11outgoing_in*
    .text.*Item*18add_common_headers* .text.*KeySet*6insert* .text.*Known*5judge* .text.*Lanes*4take* .text.*LeafRange*25perform_next_back_checked* .text.*Ledger*5close* .text.*Ledger*7release*
    .text.*Ledger*8deadline* .text.*Ledger*9add_taker* .text.*Levels*11are_lacking* .text.*Lifetimes*5judge* .text.*LineDelay*12step_timeout* .text.*LocalSet*4tick* .text.*LossSpans*12follow_clock*
    .text.*Machine*11poll_alarms* .text.*Machine*11save_alarms* .text.*Machine*11take_events* .text.*Machine*14announce_state* .text.*Machine*14begin_backfill* .text.*Machine*14save_estimates*
    .text.*Machine*16poll_replay_jobs* .text.*Machine*4poll* .text.*Machine*4send* .text.*Machine*5state* .text.*Machine*6looped* .text.*Message*14note_publisher* .text.*Message*5clone*
    .text.*Message*6charge* .text.*MessageValues*2of* .text.*MessageValues*6add_to* .text.*Method*4read* .text.*Mode*6number* .text.*Mutex*14lock_contended* .text.*NamedContext*11enter_spool*
    .text.*NamedContext*11offer_spool* .text.*NamedContext*17account_for_entry* .text.*NamedContext*17keep_spool_bounds* .text.*Newest*5admit* .text.*Node*12three_valued*
    .text.*NotifiedProject*13drop_notified* .text.*NotifiedProject*13poll_notified* .text.*Notify*20notify_with_strategy* .text.*Operand*8resolved* .text.*Operator*4test* .text.*Origins*10of_message*
    .text.*Outlet*11add_message* .text.*OutputBuffer*6slices* .text.*Overlay*4take* .text.*Overlay*6remove* .text.*OwedReplies*4push* .text.*Pace*4sent* .text.*Page*11of_readings* .text.*Parcel*3key*
    .text.*Parcel*5first* .text.*Peeks*9next_read* .text.*Periods*6end_ms* .text.*Plan*11selected_as* .text.*Plan*14data_of_births* .text.*Plan*6sample* .text.*PrintingLink*12poll_timeout*
    .text.*Protocols*4text* .text.*Protocols*9freshness* .text.*Publish*6decode* .text.*Queue*10has_unheld* .text.*Queue*10holds_back* .text.*Queue*10push_named* .text.*Queue*11offer_named*
    .text.*Queue*12push_reading* .text.*Queue*13find_for_poll* .text.*Queue*14dispatch_named* .text.*Queue*14settle_durable* .text.*Queue*15set_front_timer* .text.*Queue*15settle_delivery*
    .text.*Queue*16bound_collection* .text.*Queue*18expire_heads_until* .text.*Queue*19dispatch_collection* .text.*Queue*4take* .text.*Queue*6charge* .text.*Queue*7collect* .text.*Queues*10spool_load*
    .text.*Queues*13spool_account* .text.*Queues*17set_aside_segment* .text.*Queues*5spool* .text.*Queues*8crowding* .text.*RawVecInner*11finish_grow* .text.*RawVecInner*13reserve_exact*
    .text.*Reader*18reach_next_reading* .text.*Reader*5judge* .text.*Reader*6due_ms* .text.*Reader*8together* .text.*Readings*12take_reading* .text.*Readings*14forget_dropped*
    .text.*Readings*17waiting_bytes_max* .text.*Receiver*11can_publish* .text.*Receiver*14time_out_calls* .text.*Receiver*15publish_waiting* .text.*Receiver*19report_lost_replies* .text.*Receiver*4recv*
    .text.*Receiver*7is_full* .text.*Registration*10poll_ready* .text.*Registry*4find* .text.*Retries*10open_lanes* .text.*Retries*20end_fruitless_search* .text.*Rounds*3run* .text.*Rounds*7run_one*
    .text.*RowAccount*8add_sets* .text.*Rule*4read* .text.*Rule*6due_ms* .text.*Rule*6series* .text.*Rule*7advance* .text.*Rules*9take_turn* .text.*Schedule*6update* .text.*Schedule*7replace*
    .text.*ScheduledIo*4wake* .text.*Semaphore*18add_permits_locked* .text.*Sender*10stage_next* .text.*Sender*11stage_round* .text.*Sender*12poll_retries* .text.*Sender*4send* .text.*Sender*5admit*
    .text.*Sender*8answered* .text.*Sender*8patience* .text.*SensorField*7compare* .text.*SeriesFile*14has_met_damage* .text.*SeriesFile*8suspects* .text.*SeriesServer*11read_stream*
    .text.*SeriesServer*15pass_on_answers* .text.*SeriesStore*11follow_page* .text.*SeriesStore*12is_unchanged* .text.*SeriesStore*12push_reading* .text.*SeriesStore*13migrate_up_to*
    .text.*SeriesStore*17is_repair_waiting* .text.*SeriesStore*17repair_if_damaged* .text.*SeriesStore*9flush_all* .text.*SeriesThread*11read_stream* .text.*SeriesWorker*11poll_answer*
    .text.*SeriesWorker*12poll_timeout* .text.*SeriesWorker*15report_deadline* .text.*SeriesWorker*19is_repair_advancing* .text.*SeriesWorker*6handle* .text.*SeriesWorker*9read_news*
    .text.*Services*19update_driver_units* .text.*Setbacks*8position* .text.*Shared*16refuse_in_outage* .text.*Shared*8schedule* .text.*Sites*17share_if_switched* .text.*Sites*4part* .text.*Sleep*4poll*
    .text.*Sleep*5reset* .text.*Slot*10wait_write* .text.*State*18transition_to_idle* .text.*State*21transition_to_running* .text.*State*22transition_to_complete* .text.*State*6detect*
    .text.*Store*11update_copy* .text.*Store*15append_borrowed* .text.*StoreAnswer*7deliver* .text.*StoreServer*6answer* .text.*StoreThread*11appended_in* .text.*StoreWorker*6handle*
    .text.*Stream*9poll_read* .text.*Stream*9try_write* .text.*Streams*13take_requests* .text.*Streams*4step* .text.*Streams*6extend* .text.*Streams*9take_news* .text.*SyncWaker*6notify*
    .text.*SyncWaker*8register* .text.*Table*13has_much_room* .text.*Table*8rejected* .text.*Tail*12records_from* .text.*TaskIdGuard*5enter* .text.*TcpStream*9poll_read* .text.*Thread*4park*
    .text.*Timer*4poll* .text.*Timer*8start_ms* .text.*Timer*9length_ms* .text.*Timespec*12sub_timespec* .text.*Timespec*3now* .text.*TopicIndex*4walk* .text.*Turn*3new* .text.*Uplinks*11poll_output*
    .text.*Uplinks*13take_diverted* .text.*Uplinks*16note_held_alarms* .text.*Uplinks*4poll* .text.*Uplinks*6handle* .text.*Uplinks*7machine* .text.*Usage*13window_admits* .text.*Usage*16needs_checkpoint*
    .text.*VecDeque*15partition_point* .text.*Verdict*9by_values* .text.*Waiting*10entries_of* .text.*Waiting*12front_expiry* .text.*Waiting*18oldest_received_at* .text.*Walk*5value* .text.*Walk*6scalar*
    .text.*Watch*16implied_start_ms* .text.*Watch*4hear* .text.*Wheel*15next_expiration* .text.*Window*11position_of* .text.*__rustc*__rust_alloc* .text.*__rustc*__rust_dealloc*
    .text.*backtrace*__rust_begin_short_backtrace* .text.*baseline*14update_4_to_15* .text.*blocking*23disallow_block_in_place* .text.*blocking*25try_enter_blocking_region*
    .text.*buses*16publish_readings* .text.*bytes*11shared_drop* .text.*bytes*11static_drop* .text.*bytes*12shared_clone* .text.*bytes*17shallow_clone_vec* .text.*bytes*20promotable_even_drop*
    .text.*bytes*21promotable_even_clone* .text.*collector*16try_later_routes* .text.*content_header*17encode_properties* .text.*converts*9from_utf8* .text.*document*11split_along*
    .text.*entry*9make_room* .text.*harness*15can_read_output* .text.*history*6end_of* .text.*interop*18amqp091_properties* .text.*lanes*13open_segments* .text.*lifecycle*10run_daemon*
    .text.*local*17spawn_local_inner* .text.*locate*6within* .text.*mail*7is_smtp* .text.*marks*8is_alarm* .text.*notify*13notify_locked* .text.*parcel*8find_key* .text.*parse*16try_parse_digits*
    .text.*pclmulqdq*9calculate* .text.*presence*16is_presence_word* .text.*reader*15is_held_by_stop* .text.*reader*8read_all* .text.*readings*4lend* .text.*readings*9unflushed*
    .text.*record*11put_message* .text.*record*9put_bytes* .text.*relation*12matches_text* .text.*row*3crc* .text.*selection*10is_reading* .text.*sensor_field*8value_of*
    .text.*sparkplug*15with_other_kind* .text.*store_answers*12take_answers* .text.*streams*5fetch* .text.*timers*11wait_end_ms* .text.*topic*4scan* .text.*utf_8*16utf8_valid_up_to*
    .text.*wake*12wake_arc_raw* .text.*wake*13clone_arc_raw* .text.*waker*10drop_waker* .text.*waker*11clone_waker* .text.*waker*11wake_by_val*
  ) }
  .text.start_and_idle : { *(
    .text.*10*UntypedBtree*18visit_pages_helper*12delete_table* .text.*10*UntypedBtree*18visit_pages_helper*23rebuild_allocator_state* .text.*11starts_with* .text.*12partial_drop* .text.*13into_searcher*
    .text.*13spec_new_impl* .text.*14slice_contains* .text.*15*ReadView*4walk*11read_series* .text.*16from_ascii_radix* .text.*17equal_same_length* .text.*3cmp*8SliceOrd*7compare*
    .text.*3cmp*9PartialEq*2ne* .text.*4core*3fmt*5Octal* .text.*4core*3fmt*7Display* .text.*4core*3fmt*8LowerHex* .text.*4core*3fmt*String*7Display* .text.*4drop*DropGuard*10SigningKey*6Global*
    .text.*4drop*DropGuard*19DeclaredCalibration*6Global* .text.*4drop*DropGuard*3Bus*6Global* .text.*4drop*DropGuard*4Step*6Global* .text.*4drop*DropGuard*5Entry*6Global*
    .text.*4drop*DropGuard*6BusUrl*6Global* .text.*4drop*DropGuard*6String*6Global* .text.*4drop*DropGuard*7Binding*6Global* .text.*6concat* .text.*6future*Pin*6Future*4poll*
    .text.*6string*8ToString*9to_string* .text.*6to_vec* .text.*7flatten*fold*3vec*3Vec* .text.*7flatten*try_fold*6Reader*5names* .text.*7pattern*11MultiCharEq*7matches*
    .text.*7pattern*7Pattern*15is_contained_in* .text.*7try_map* .text.*7type_id* .text.*9ends_with* .text.*AbortHandle*5abort* .text.*AccessGuard*5value* .text.*Acquire*4poll*
    .text.*ActiveListener*11trusts_like* .text.*ActiveListener*17would_keep_client* .text.*ActiveListener*7user_of* .text.*AllocatorStateKey*7compare* .text.*Allocators*9resize_to*
    .text.*AnyPlace*7entries* .text.*AnyScalar*8describe* .text.*AnyValue*3new* .text.*Arc*10path_table*9PathTable*9drop_slow* .text.*Arc*11cached_file*13LRUWriteCache*9drop_slow*
    .text.*Arc*11cached_file*15PagedCachedFile*9drop_slow* .text.*Arc*12page_manager*10WriterLock*9drop_slow* .text.*Arc*12page_manager*16UncommittedPages*9drop_slow*
    .text.*Arc*12page_manager*19TransactionalMemory*9drop_slow* .text.*Arc*12scheduled_io*11ScheduledIo*9drop_slow* .text.*Arc*15from_iter_exact*
    .text.*Arc*17unreadable_topics*15UnreadableTopic*9drop_slow* .text.*Arc*19transaction_tracker*18TransactionTracker*9drop_slow* .text.*Arc*2db*16TransactionGuard*9drop_slow*
    .text.*Arc*3cap*6Shared*9drop_slow* .text.*Arc*3vec*3Vec*9drop_slow* .text.*Arc*4Sync*4Send*9drop_slow* .text.*Arc*4base*10PageNumber*9drop_slow* .text.*Arc*4base*11PageTracker*9drop_slow*
    .text.*Arc*4gaps*3Gap*9drop_slow* .text.*Arc*4kept*9KeptTable*9drop_slow* .text.*Arc*4unix*12InnerReadDir*9drop_slow* .text.*Arc*5frame*11FrameFormat*9drop_slow* .text.*Arc*5watch*6Shared*9drop_slow*
    .text.*Arc*6health*16CollectionHealth*9drop_slow* .text.*Arc*6reader*11CheckedFile*9drop_slow* .text.*Arc*7default* .text.*Arc*8captions*6Ranked*9drop_slow* .text.*Arc*8captions*8Captions*9drop_slow*
    .text.*Arc*8make_mut* .text.*Arg*10value_name* .text.*Arg*11value_names* .text.*Arg*12value_parser* .text.*Arg*19get_possible_values* .text.*Arg*3new* .text.*Arg*4help* .text.*Arg*5clone*
    .text.*ArgMatcher*10add_val_to* .text.*ArgMatcher*10subcommand* .text.*ArgMatcher*14check_explicit* .text.*ArgMatcher*21fill_in_global_values* .text.*ArgMatcher*5entry* .text.*ArgMatcher*6remove*
    .text.*ArgMatcher*7get_mut* .text.*ArgMatcher*8contains* .text.*ArgMatches*11try_get_one* .text.*ArgMatches*13try_get_arg_t* .text.*ArgMatches*8get_flag* .text.*ArgMatches*8get_many*
    .text.*ArgumentTable*8describe* .text.*Arguments*3fmt* .text.*Arguments*6record* .text.*Auth*4KEYS* .text.*Auth*5clone* .text.*Auth*6tables* .text.*BTreeMap*10btree_base*11BtreeHeader*6insert*
    .text.*BTreeMap*10btree_base*11BtreeHeader*6remove* .text.*BTreeMap*11ChunkNumber*11BatchNumber*6remove* .text.*BTreeMap*12contains_key* .text.*BTreeMap*16extract_if_inner* .text.*BTreeMap*2eq*
    .text.*BTreeMap*3ops*4drop*4Drop* .text.*BTreeMap*3set*8BTreeSet*5entry* .text.*BTreeMap*4core*5clone*5Clone* .text.*BTreeMap*4sync*3Arc*3get* .text.*BTreeMap*4time*4Mono*5entry*
    .text.*BTreeMap*4time*8Duration*3get* .text.*BTreeMap*5alarm*5Alarm*3get* .text.*BTreeMap*5error*8Location*3get* .text.*BTreeMap*5error*8Location*5entry* .text.*BTreeMap*5error*8Location*6insert*
    .text.*BTreeMap*5queue*10QueueIndex*6insert* .text.*BTreeMap*5range*3ops*14RangeInclusive* .text.*BTreeMap*5rules*4Rule*3get* .text.*BTreeMap*6Output*4drop*4Drop* .text.*BTreeMap*6append*
    .text.*BTreeMap*6health*4Open*3get* .text.*BTreeMap*6ingest*10Collection*3get* .text.*BTreeMap*6ingest*10Collection*5entry* .text.*BTreeMap*6queues*11QueueBounds*3get*
    .text.*BTreeMap*6string*6String*3get* .text.*BTreeMap*6string*6String*5entry* .text.*BTreeMap*6tables* .text.*BTreeMap*7devalue*7DeValue*3get* .text.*BTreeMap*7devalue*7DeValue*5entry*
    .text.*BTreeMap*7metered*5Meter*6remove* .text.*BTreeMap*7options*5Rules*6insert* .text.*BTreeMap*7set_val*9SetValZST*3get* .text.*BTreeMap*7set_val*9SetValZST*6insert*
    .text.*BTreeMap*7set_val*9SetValZST*6remove* .text.*BTreeSet*6insert* .text.*BTreeSet*8contains* .text.*Backend*14try_lock_range* .text.*Backend*27refuse_after_failed_release* .text.*Backend*3len*
    .text.*Backend*4held* .text.*Backend*4read* .text.*Backend*5close* .text.*Backend*5write* .text.*Backend*7release* .text.*Backend*7set_len* .text.*Backend*7through* .text.*Backend*9sync_data*
    .text.*Backlog*12open_guarded* .text.*Backlog*15allocated_bytes* .text.*Backoff*4KEYS* .text.*BanFile*9set_timer* .text.*Bans*8keep_out* .text.*Batch*4KEYS* .text.*BatchPieces*6insert*
    .text.*BigNotify*14notify_waiters* .text.*BinaryHeap*4push* .text.*BinaryHeap*7sift_up* .text.*Bind*2eq* .text.*Bind*3fmt* .text.*Bind*5parse* .text.*Bind*8is_local* .text.*Bind*9to_string*
    .text.*Binding*4KEYS* .text.*Binding*7default* .text.*Block*3new* .text.*BoolValueParser*10parse_ref_* .text.*BoolValueParser*7type_id* .text.*BoolValueParser*9parse_ref*
    .text.*Box*13RepairSession*6Output*4call* .text.*Box*13new_uninit_in* .text.*Box*13new_zeroed_in* .text.*Box*3fmt* .text.*Box*4core*5clone*5Clone* .text.*Box*4from* .text.*BranchAccessor*10child_page*
    .text.*BranchAccessor*13child_for_key* .text.*BranchAccessor*3key* .text.*BranchAccessor*7key_end* .text.*BranchBuilder*5build* .text.*BranchMutator*16write_child_page* .text.*Bridge*4KEYS*
    .text.*Bridge*7default* .text.*Broker*10judge_ages* .text.*Broker*10spares_any* .text.*Broker*11spool_names* .text.*Broker*12apply_policy* .text.*Broker*12damage_count* .text.*Broker*12drop_figures*
    .text.*Broker*12grace_record* .text.*Broker*12review_grace* .text.*Broker*15end_if_unwanted* .text.*Broker*16spares_any_queue* .text.*Broker*16topology_records* .text.*Broker*17create_collection*
    .text.*Broker*17subscribe_service* .text.*Broker*18note_state_history* .text.*Broker*18open_spool_indexes* .text.*Broker*20set_storing_readings* .text.*Broker*21reconcile_collections*
    .text.*Broker*23note_series_transaction* .text.*Broker*3new* .text.*Broker*5loads* .text.*Broker*5memos* .text.*Broker*6status* .text.*Broker*7overdue* .text.*Broker*8put_memo*
    .text.*Broker*9hold_memo* .text.*BrokerView*6record* .text.*Btree*3get* .text.*Btree*3new* .text.*BtreeBitmap*10from_bytes* .text.*BtreeBitmap*10new_padded* .text.*BtreeBitmap*14update_to_root*
    .text.*BtreeBitmap*16find_first_unset* .text.*BtreeBitmap*3set* .text.*BtreeBitmap*5clear* .text.*BtreeBitmap*6to_vec* .text.*BtreeCursorRange*11from_bounds* .text.*BtreeCursorRange*15next_from_inner*
    .text.*BtreeCursorRange*23entry_within_open_bound* .text.*BtreeCursorRange*5close* .text.*BtreeExtractIf*5close* .text.*BtreeMut*14insert_inplace* .text.*BtreeMut*14insert_reserve*
    .text.*BtreeMut*17force_uncommitted* .text.*BtreeMut*3get* .text.*BtreeMut*5range* .text.*BtreeMut*6insert* .text.*BtreeMut*9read_tree* .text.*BuddyAllocator*10free_inner*
    .text.*BuddyAllocator*11alloc_inner* .text.*BuddyAllocator*18record_alloc_inner* .text.*BuddyAllocator*3new* .text.*BuddyAllocator*6to_vec* .text.*Buffered*10poll_flush*
    .text.*Buffered*17poll_read_from_io* .text.*Builder*18new_current_thread* .text.*Builder*4name* .text.*Builder*5timer* .text.*Bus*4KEYS* .text.*Buses*10next_event* .text.*Buses*8troubles*
    .text.*Buses*9configure* .text.*ByField*4show* .text.*ByField*8describe* .text.*ByInterface*5total* .text.*ByteStr*3fmt* .text.*BytesMut*13reserve_inner* .text.*BytesMut*4drop*
    .text.*CStr*19from_bytes_with_nul* .text.*CString*_from_vec_unchecked* .text.*CStringArray*4drop* .text.*CachedDate*6update* .text.*CachedDate*9write_fmt* .text.*CachedDate*9write_str*
    .text.*Callsites*16rebuild_interest* .text.*Captions*14changed_topics* .text.*Census*4read* .text.*Chain*11*8try_fold*5check* .text.*Chain*8iterator*8Iterator*4next*
    .text.*Chain*8iterator*8Iterator*9size_hint* .text.*Change*6finish* .text.*Channel*12store_thread*7Request*4recv* .text.*Channel*13series_thread*7Request*4recv* .text.*Channel*3new*
    .text.*Channel*5error*5Error*4recv* .text.*Channel*8Snapshot*10QueryError*4recv* .text.*CharIndices*4next* .text.*CharIndices*9next_back* .text.*CharPredicateSearcher*11next_reject*
    .text.*CharPredicateSearcher*16next_reject_back* .text.*Chars*4next* .text.*Chars*5count* .text.*CheckedBackend*3len* .text.*CheckedBackend*4read* .text.*CheckedBackend*5write*
    .text.*CheckedBackend*9sync_data* .text.*CheckedFile*13read_for_redb* .text.*CheckedFile*4load* .text.*CheckedFile*5table* .text.*CheckedFile*8is_sound* .text.*ChildSpawnHooks*3run*
    .text.*ChunkBy*4next* .text.*ClientSockets*6remove* .text.*Clock*14look_for_trust* .text.*Clock*5start* .text.*Cloned*8iterator*8Iterator*4next* .text.*Cloned*9size_hint*
    .text.*CloseReason*14is_peer_closed* .text.*CloseReason*4name* .text.*ClosedPeers*15end_connections* .text.*Collection*4KEYS* .text.*Collector*3new* .text.*Command*10aliases_to*
    .text.*Command*10get_styles* .text.*Command*10subcommand* .text.*Command*14required_graph* .text.*Command*15find_subcommand* .text.*Command*19subcommand_internal* .text.*Command*3arg*
    .text.*Command*3new* .text.*Command*4args* .text.*Command*4find* .text.*Command*5about* .text.*Command*5index* .text.*Command*5spawn* .text.*Command*5stdin* .text.*Command*6output*
    .text.*Command*_build_self* .text.*Command*_build_subcommand* .text.*Command*_do_parse* .text.*Command*_propagate_subcommand* .text.*Commit*11walk_system* .text.*Commit*16has_sound_system*
    .text.*Commit*4load* .text.*Commit*4read* .text.*Component*2eq* .text.*Component*9as_os_str* .text.*Components*25parse_next_component_back* .text.*Components*2eq* .text.*Components*4next*
    .text.*Components*7as_path* .text.*Components*9next_back* .text.*Config*11all_uplinks* .text.*Config*11show_labels* .text.*Config*11show_routes* .text.*Config*12present_zone*
    .text.*Config*13resolve_zones* .text.*Config*14control_socket* .text.*Config*14from_documents* .text.*Config*15checked_uplinks* .text.*Config*17is_id_provisional* .text.*Config*18differing_sections*
    .text.*Config*19load_with_locations* .text.*Config*5clone* .text.*Config*7default* .text.*Conflicts*16gather_conflicts* .text.*Conn*12maybe_notify* .text.*Context*10park_yield*
    .text.*Context*10wait_until* .text.*Context*11set_current* .text.*Context*5spawn* .text.*Copied*8iterator*8Iterator*4next* .text.*Copied*8try_fold* .text.*Copies*9end_chunk*
    .text.*Core*12with_gateway*16reported_devices*12keep_current* .text.*Core*9set_stage* .text.*Count*4show* .text.*Count*8describe* .text.*Cow*10into_owned* .text.*Cow*8push_str* .text.*Crossing*4KEYS*
    .text.*Cursor*16ensure_has_entry* .text.*Cursor*7seek_to* .text.*CursorMut*15splice_open_run* .text.*CursorMut*16ensure_has_entry* .text.*CursorMut*18close_current_leaf* .text.*CursorMut*7seek_to*
    .text.*CursorMutKey*23insert_before_unchecked* .text.*CursorTree*11drain_freed* .text.*Database*10begin_read* .text.*Database*14close_or_defer* .text.*Database*16primary_verifies*
    .text.*Database*16verify_checksums* .text.*Database*16visit_freed_tree* .text.*Database*23rebuild_allocator_state* .text.*Database*25get_allocator_state_table*
    .text.*Database*26persistent_savepoint_roots* .text.*Database*26sync_persistent_savepoints* .text.*Database*27load_synced_allocator_state* .text.*Database*3new* .text.*Database*5close*
    .text.*DatabaseHeader*10set_layout* .text.*DatabaseHeader*6layout* .text.*DatabaseHeader*8to_bytes* .text.*DatabaseLayout*3len* .text.*DatabaseLayout*9calculate* .text.*DeValue*3get*
    .text.*DeValue*6as_str* .text.*Decimal*4show* .text.*Decimal*8describe* .text.*DeclaredCalibration*4KEYS* .text.*DeclaredCaption*4KEYS*6FnOnce*9call_once* .text.*DeclaredCaption*7default*
    .text.*DeclaredMeterChange*4KEYS* .text.*DeclaredSensor*4KEYS* .text.*DefaultCallsite*12set_interest* .text.*DefaultCallsite*8metadata* .text.*DefaultCallsite*8register* .text.*DefaultHasher*5write*
    .text.*DeniedInbound*4find* .text.*Description*2of* .text.*DeviceAnswer*4KEYS* .text.*DeviceAnswer*7default* .text.*DeviceMessage*4KEYS* .text.*DeviceMessage*7default* .text.*Devices*10note_waits*
    .text.*Devices*5prune* .text.*Dialer*9configure* .text.*DirBuilder*_create* .text.*DirEntry*9file_name* .text.*DirStream*4drop* .text.*Dispatcher*10poll_flush*
    .text.*Dispatcher*7TokioIo*4role*10poll_write* .text.*Dispatchers*9rebuilder* .text.*Display*4core*3fmt* .text.*DisplayValue*3fmt* .text.*DisplayValue*6record* .text.*Document*13setup_command*
    .text.*Downlink*4KEYS* .text.*Downlink*7default* .text.*Downtime*4note* .text.*Drain*3ops*4drop*4Drop* .text.*Driver*4KEYS* .text.*Driver*7default* .text.*Drivers*10next_event*
    .text.*Entry*10assignment* .text.*Entry*11matched_arg*10MatchedArg*9or_insert* .text.*Entry*19transaction_tracker*13TransactionId*9or_insert* .text.*Entry*3set*8BTreeSet*10or_default*
    .text.*Entry*6ingest*10Collection*10or_default* .text.*Entry*7overlay*11BatchPieces*10or_default* .text.*Enumerate*8iterator*8Iterator*4next* .text.*Error*3new* .text.*Error*4kind*
    .text.*ErrorKind*14slice_contains* .text.*EssentialsPacer*6due_at* .text.*Event*3get* .text.*Event*8dispatch* .text.*Exchange*4KEYS* .text.*Exchanges*6insert* .text.*Extensions*5clone*
    .text.*Field*4KEYS* .text.*Field*4name* .text.*FieldRef*13default_field* .text.*FieldRef*14spec_to_string* .text.*FieldRef*3key* .text.*File*14read_to_string* .text.*File*4open* .text.*File*4read*
    .text.*File*6open_c* .text.*File*7set_len* .text.*File*8metadata* .text.*File*8read_buf* .text.*File*8sync_all* .text.*FileDesc*11read_to_end* .text.*FileDisk*10free_bytes*
    .text.*FileDisk*11sync_folder* .text.*FileDisk*17is_in_maintenance* .text.*FileDisk*3new* .text.*FileDisk*4list* .text.*FileDisk*4open* .text.*FileDisk*6remove* .text.*FileDisk*6rename*
    .text.*FilePath*4read* .text.*FilePath*4show* .text.*FilePath*5apply* .text.*FilePath*8describe* .text.*FileSystem*2of* .text.*FileSystem*3fmt* .text.*FileSystem*7problem* .text.*Files*4list*
    .text.*Files*4read* .text.*Filter*10with_names* .text.*Filter*17equal_same_length* .text.*Filter*2eq* .text.*Filter*5clone* .text.*Filter*5parse* .text.*Filter*8iterator*8Iterator*4next*
    .text.*FilterMap*8iterator*8Iterator*4next* .text.*Findings*8is_sound* .text.*Flag*4done* .text.*Flag*5guard* .text.*Flag*8describe* .text.*FlatMap*3get* .text.*FlatMap*6insert*
    .text.*FlatMap*8iterator*8Iterator*4next* .text.*FlatMap*8iterator*8Iterator*9size_hint* .text.*Flatten*8iterator*8Iterator*4next* .text.*FlattenCompat*13iter_try_fold*9SkipWhile*4next*
    .text.*Folder*10free_bytes* .text.*Folder*3new* .text.*FolderFile*10drop_cache* .text.*FolderFile*13release_cache* .text.*FolderFile*15allocated_bytes* .text.*FolderFile*3len* .text.*FolderFile*4read*
    .text.*FolderFile*6unlock* .text.*FolderFile*7set_len* .text.*FolderFile*8allocate* .text.*FolderFile*8try_lock* .text.*Formatter*12pad_integral* .text.*Formatter*19pad_formatted_parts*
    .text.*Formatter*21write_formatted_parts* .text.*Formatter*3pad* .text.*Formatter*9write_fmt* .text.*FromFn*8iterator*8Iterator*4next* .text.*Gateway*10wants_read* .text.*Gateway*11peer_closed*
    .text.*Gateway*12resume_links* .text.*Gateway*14renew_deadline* .text.*Gateway*15connection_info* .text.*Gateway*3end* .text.*Gateway*5close* .text.*Gateway*6remove* .text.*Gateway*7end_for*
    .text.*Gateway*7set_acl* .text.*Gateway*8assemble* .text.*GatewayId*2eq* .text.*GatewayId*2ne* .text.*GatewayId*4show* .text.*GatewayPolicy*3new* .text.*Gauges*5level* .text.*Given*4flag*
    .text.*Given*5value* .text.*Given*6config* .text.*Global*10deallocate* .text.*Global*18alloc_impl_runtime* .text.*Global*19shrink_impl_runtime* .text.*Guard*3ops*4drop*4Drop* .text.*Guard*8listener*
    .text.*Guard*9configure* .text.*GuardedFile*10drop_cache* .text.*GuardedFile*13release_cache* .text.*GuardedFile*15allocated_bytes* .text.*GuardedFile*3len* .text.*GuardedFile*4read*
    .text.*GuardedFile*6unlock* .text.*GuardedFile*7set_len* .text.*GuardedFile*8allocate* .text.*GuardedFile*8try_lock* .text.*GuardedFile*9sync_data* .text.*Handle*12drop_key_val*
    .text.*Handle*14next_leaf_edge* .text.*Handle*14remove_leaf_kv*11remove_next*6Global* .text.*Handle*16deallocating_end* .text.*Handle*4Leaf*4Edge*10insert_fit* .text.*Handle*6insert*
    .text.*Handle*7current* .text.*Handle*7next_kv* .text.*Harness*14drop_reference* .text.*Harness*8complete* .text.*HashMap*12contains_key* .text.*HashMap*6insert* .text.*HashMap*6remove*
    .text.*HashSet*6extend* .text.*HeaderGuard*4drop* .text.*HeadersForm*4show* .text.*Health*11alarm_topic* .text.*Health*4KEYS* .text.*Health*5since* .text.*Health*6tables* .text.*Health*7default*
    .text.*Health*8topic_of* .text.*Hold*11of_settings* .text.*Hold*6is_set* .text.*Hold*8of_state* .text.*HostWatch*12tell_gateway* .text.*HostWatch*13changed_basis* .text.*HostWatch*7refresh*
    .text.*HttpDate*3fmt* .text.*HttpState*12set_reloader* .text.*Id*14slice_contains* .text.*IdForm*8describe* .text.*Identity*4KEYS* .text.*Identity*5clone* .text.*Identity*6tables*
    .text.*Identity*7default* .text.*InMemoryState*14allocators_mut* .text.*Inherited*8position* .text.*Inner*8complete* .text.*Input*4KEYS* .text.*Input*7default* .text.*Instant*11checked_add*
    .text.*Instant*3add* .text.*Instant*3now* .text.*Instant*3sub* .text.*InternalTableDefinition*10from_bytes* .text.*InternalTableDefinition*19check_match_untyped* .text.*InternalTableDefinition*3new*
    .text.*InternalTableDefinition*8as_bytes* .text.*IntoIter*10btree_base*11BtreeHeader*10dying_next* .text.*IntoIter*10connection*10Connection*10dying_next*
    .text.*IntoIter*10loss_spans*9LossSpans*10dying_next* .text.*IntoIter*11BindingName*13BindingOrigin*10dying_next* .text.*IntoIter*11settlements*11Settlements*10dying_next*
    .text.*IntoIter*12chunk_ranges*11ChunkRanges*10dying_next* .text.*IntoIter*12displacement*12Displacement*10dying_next* .text.*IntoIter*14missing_fields*10FieldWatch*10dying_next*
    .text.*IntoIter*2rc*2Rc*10dying_next* .text.*IntoIter*32forget_allocation_drop_remaining* .text.*IntoIter*3ops*4drop*4Drop* .text.*IntoIter*3tls*12Certificates*10dying_next*
    .text.*IntoIter*3vec*3Vec*10dying_next* .text.*IntoIter*4dial*12DialSettings*10dying_next* .text.*IntoIter*4feed*4Feed*10dying_next* .text.*IntoIter*4kept*10KeptSeries*10dying_next*
    .text.*IntoIter*4lane*4Lane*10dying_next* .text.*IntoIter*4path*7PathBuf*10dying_next* .text.*IntoIter*4plan*4Plan*10dying_next* .text.*IntoIter*4role*4Role*10dying_next*
    .text.*IntoIter*4sync*3Arc*10dying_next* .text.*IntoIter*5Taker*8TakerSet*10dying_next* .text.*IntoIter*5alarm*5Alarm*10dying_next* .text.*IntoIter*5bytes*5Bytes*10dying_next*
    .text.*IntoIter*5chunk*5Chunk*10dying_next* .text.*IntoIter*5entry*5Entry*10dying_next* .text.*IntoIter*5error*8Location*10dying_next* .text.*IntoIter*5index*4Pace*10dying_next*
    .text.*IntoIter*5plant*7Caption*10dying_next* .text.*IntoIter*5queue*10QueueIndex*10dying_next* .text.*IntoIter*5rules*4Rule*10dying_next* .text.*IntoIter*5rules*8Severity*10dying_next*
    .text.*IntoIter*5table*3Key*10dying_next* .text.*IntoIter*5wills*4Will*10dying_next* .text.*IntoIter*6Parsed*8Meanings*10dying_next* .text.*IntoIter*6ingest*10Collection*10dying_next*
    .text.*IntoIter*6inputs*5Input*10dying_next* .text.*IntoIter*6layout*8Position*10dying_next* .text.*IntoIter*6modbus*3Bus*10dying_next* .text.*IntoIter*6modbus*4Poll*10dying_next*
    .text.*IntoIter*6modbus*8Register*10dying_next* .text.*IntoIter*6queues*11QueueBounds*10dying_next* .text.*IntoIter*6reader*6Reader*10dying_next* .text.*IntoIter*6scalar*6Scalar*10dying_next*
    .text.*IntoIter*6string*6String*10dying_next* .text.*IntoIter*6uplink*6Bridge*10dying_next* .text.*IntoIter*7devalue*7DeValue*10dying_next* .text.*IntoIter*7drivers*6Driver*10dying_next*
    .text.*IntoIter*7repeats*6Window*10dying_next* .text.*IntoIter*7set_val*9SetValZST*10dying_next* .text.*IntoIter*7summary*5Chunk*10dying_next* .text.*IntoIter*8SeriesId*11SeriesState*10dying_next*
    .text.*IntoIter*8activity*5Track*10dying_next* .text.*IntoIter*8captions*15DeclaredCaption*10dying_next* .text.*IntoIter*8captions*6Finite*10dying_next*
    .text.*IntoIter*8captions*7OfTopic*10dying_next* .text.*IntoIter*8consumer*8Consumer*10dying_next* .text.*IntoIter*8iterator*8Iterator*4next* .text.*IntoIter*8presence*6Online*10dying_next*
    .text.*IntoIter*8problems*10ClockFault*10dying_next* .text.*IntoIter*8profiles*7Profile*10dying_next* .text.*IntoIter*8profiles*8AnyPlace*10dying_next*
    .text.*IntoIter*8recovery*10MessageRow*10dying_next* .text.*IntoIter*8recovery*11TakerSetRow*10dying_next* .text.*IntoIter*9collector*5Taken*10dying_next*
    .text.*IntoIter*9listeners*8TlsFiles*10dying_next* .text.*IntoIter*9setpoints*8Setpoint*10dying_next* .text.*IntoIter*9sparkplug*5Birth*10dying_next*
    .text.*IntoIter*9watchlist*9Watchlist*10dying_next* .text.*Io*6loaded* .text.*IpAddr*12to_canonical* .text.*Ipv4Addr*3fmt* .text.*Iter*27assume_count_le_upper_bound*
    .text.*Iter*8Iterator*3any*16should_show_help* .text.*Iter*8iterator*8Iterator*4next* .text.*Iter*8position* .text.*Iter*9next_back* .text.*IterMut*4next* .text.*Journal*10write_slot*
    .text.*Journal*6create* .text.*Key*8of_topic* .text.*LRUCache*10live_entry* .text.*LRUCache*6insert* .text.*LRUCache*6remove* .text.*LRUWriteCache*3get* .text.*LRUWriteCache*5clear*
    .text.*LRUWriteCache*6remove* .text.*Labels*4show* .text.*Labels*8describe* .text.*Layered*13event_enabled* .text.*Layered*14max_level_hint* .text.*Layered*17register_callsite* .text.*Layered*5event*
    .text.*Layout*2eq* .text.*Layout*7default* .text.*LazyLeafRange*10take_front* .text.*LeafAccessor*12entry_ranges* .text.*LeafAccessor*15length_of_pairs* .text.*LeafAccessor*21offset_of_first_value*
    .text.*LeafAccessor*5entry* .text.*LeafAccessor*7key_end* .text.*LeafAccessor*8position* .text.*LeafAccessor*9key_start* .text.*LeafAccessor*9value_end* .text.*LeafBuilder*23push_all_except_indexes*
    .text.*LeafBuilder*5build* .text.*LeafMutator*14update_key_end* .text.*LeafMutator*16update_value_end* .text.*LeafMutator*31sufficient_insert_inplace_space*
    .text.*LeafMutator*32sufficient_replace_inplace_space* .text.*LeafMutator*6insert* .text.*LeafMutator*7replace* .text.*LeafRange*20perform_next_checked* .text.*Ledger*10push_delta* .text.*Level*3fmt*
    .text.*Lexer*8into_vec* .text.*LimitPlans*3new* .text.*Limits*4KEYS* .text.*Limits*6tables* .text.*Lines*4next* .text.*LinesMap*8call_mut* .text.*Link*4load* .text.*LinkedList*10push_front*
    .text.*List*4show* .text.*List*8describe* .text.*Listener*3key* .text.*Listener*4KEYS* .text.*ListenerProtocol*4name* .text.*Listeners*11bind_socket* .text.*Listeners*11set_waiting*
    .text.*Listeners*5serve* .text.*Listeners*6active* .text.*Listeners*6commit* .text.*Listeners*8announce* .text.*Listeners*8bind_all* .text.*ListeningSocket*7address*
    .text.*LoadedSettings*10read_files* .text.*LoadedSettings*11public_hash* .text.*LoadedSettings*4load* .text.*LocalKey*15initialize_with* .text.*LocalKey*4with*6notify*6status*
    .text.*LocalKey*6Screen*4with*3get* .text.*LocalSet*3new* .text.*LocalSet*9run_until*10*8RunError* .text.*Log*11count_pages* .text.*Log*4KEYS* .text.*Log*4open* .text.*Log*6create* .text.*Log*6tables*
    .text.*Log*7release* .text.*Log*8for_each* .text.*LogState*11are_foreign* .text.*LogState*16check_series_age* .text.*LossWatch*6counts* .text.*LossWatch*8remember* .text.*MKeyMap*4push*
    .text.*Map*7devalue*7DeValue*5entry* .text.*Map*8iterator*8Iterator*4next* .text.*Map*8iterator*8Iterator*9size_hint* .text.*Map*8try_fold*12*5check* .text.*Map*8try_fold*12*9configure*
    .text.*Map*8try_fold*12control_flow*11ControlFlow* .text.*Map*8try_fold*4find*5check* .text.*Marker*4read* .text.*Marker*8to_bytes* .text.*MatchIndicesInternal*4next*
    .text.*MatchedArg*13infer_type_id* .text.*MatchedArg*13new_val_group* .text.*MatchedArg*14check_explicit* .text.*MatchedArg*5clone* .text.*MatchedArg*5first* .text.*MaybeUninit*12partial_drop*
    .text.*MaybeUninit*12split_at_mut* .text.*MeteredDisk*10owed_bytes* .text.*MeteredFile*15allocated_bytes* .text.*MeteredFile*4read* .text.*MeteredFile*5write* .text.*MeteredFile*7set_len*
    .text.*MeteredFile*8allocate* .text.*MetricsBatch*30end_processing_scheduled_tasks* .text.*Moment*3put* .text.*Mount*12upper_folder* .text.*Mount*4find* .text.*Mqtt*4KEYS* .text.*Mqtt*6tables*
    .text.*MqttWriter*10next_event* .text.*MultiCharEqSearcher*10next_match* .text.*MultiCharEqSearcher*4next* .text.*MultiCharEqSearcher*9next_back*
    .text.*MutateHelper*12transactions*17AllocatorStateKey*13insert_helper* .text.*MutateHelper*15finish_deletion* .text.*MutateHelper*15table_tree_base*23InternalTableDefinition*13delete_helper*
    .text.*MutateHelper*15table_tree_base*23InternalTableDefinition*13insert_helper* .text.*MutateHelper*21insert_inplace_helper*
    .text.*MutateHelper*27TransactionIdWithPagination*8PageList*13insert_helper* .text.*Mutex*4lock* .text.*NameRecords*4push* .text.*Names*11take_record* .text.*Names*4load* .text.*Nested*4show*
    .text.*Nested*8describe* .text.*NewConnection*14exceeded_limit* .text.*NewConnection*16hand_to_protocol* .text.*NewConnection*5admit* .text.*NewConnection*9is_banned*
    .text.*NoSubscriber*14max_level_hint* .text.*Node*10values_end* .text.*Node*3key* .text.*Node*4read* .text.*Node*5child* .text.*Node*8checksum* .text.*Node*8position*
    .text.*NodeRef*10PageNumber*14LeafOrInternal*22find_upper_bound_index* .text.*NodeRef*11lower_bound* .text.*NodeRef*11search_tree*
    .text.*NodeRef*13SalvagedPiece*14LeafOrInternal*22find_upper_bound_index* .text.*NodeRef*14LeafOrInternal*21deallocate_and_ascend*6Global* .text.*NodeRef*14last_leaf_edge*
    .text.*NodeRef*16push_with_handle* .text.*NodeRef*22find_lower_bound_index* .text.*NodeRef*29fix_right_border_of_plentiful* .text.*NodeRef*30find_leaf_edges_spanning_range*
    .text.*NodeRef*3Box*14LeafOrInternal*14find_key_index* .text.*NodeRef*3Box*14LeafOrInternal*22find_upper_bound_index* .text.*NodeRef*4Open*14LeafOrInternal*14find_key_index*
    .text.*NodeRef*6String*14LeafOrInternal*14find_key_index* .text.*NodeRef*6String*14LeafOrInternal*16choose_parent_kv* .text.*NodeRef*6String*4Leaf*4push*
    .text.*NodeRef*8Dropping*14LeafOrInternal*16choose_parent_kv* .text.*NodeRef*8new_leaf* .text.*NodeRef*9SetValZST*14LeafOrInternal*14find_key_index* .text.*Notice*7warning*
    .text.*Notify*14notify_waiters* .text.*NotifyGuard*14notify_waiters* .text.*Number*3fmt* .text.*Number*9to_string* .text.*OccupiedEntry*7set_val*9SetValZST*9remove_kv*
    .text.*Once*15call_once_force*10*11use_machine* .text.*Once*15call_once_force*10*12globals_init* .text.*Once*15call_once_force*10*13signal_enable* .text.*Once*15call_once_force*10*5stdin*
    .text.*Once*15call_once_force*10*6stdout* .text.*Once*4call* .text.*Once*9call_once*10*6ensure* .text.*Once*9call_once*9time_sync*15is_synchronised* .text.*OnceCell*10initialize*
    .text.*OnceLock*10*10initialize*6stdout* .text.*OnceLock*10initialize*10*12globals_init* .text.*OnceLock*10initialize*10*13signal_enable* .text.*OnceLock*10initialize*10*5stdin*
    .text.*OpenOptions*_open* .text.*Opening*5build* .text.*Opening*7try_log* .text.*Opening*9make_room* .text.*Option*11ValueParser*5clone*5Clone* .text.*Option*17unwrap_or_default* .text.*Option*2eq*
    .text.*Option*3Acl*5clone*5Clone* .text.*Option*3map*7ToOwned*8to_owned* .text.*Option*4sure* .text.*Option*6String*5clone*5Clone* .text.*Option*6cloned* .text.*Option*6expect* .text.*Option*6map_or*
    .text.*Option*6record* .text.*Option*8Template*5clone*5Clone* .text.*Option*8as_deref* .text.*Option*9Condition*5clone*5Clone* .text.*Optional*4show* .text.*OrEmpty*4show* .text.*OrEmpty*8describe*
    .text.*OsStr*10split_once* .text.*OsStr*2eq* .text.*Overlay*9rows_from* .text.*OwnReports*9configure* .text.*PageAllocator*11uncommitted* .text.*PageAllocator*12get_page_mut*
    .text.*PageAllocator*27take_allocated_since_commit* .text.*PageAllocator*8allocate* .text.*PageNumber*13address_range* .text.*PagePath*10with_child* .text.*PageTracker*5close*
    .text.*PageTracker*6insert* .text.*PageType*9from_page* .text.*PagedCachedFile*16invalidate_cache* .text.*PagedCachedFile*20cancel_pending_write* .text.*PagedCachedFile*20invalidate_cache_all*
    .text.*PagedCachedFile*20read_direct_into_arc* .text.*PagedCachedFile*5flush* .text.*PagedCachedFile*5write* .text.*PagedCachedFile*6resize* .text.*ParsedArg*8to_value* .text.*Parser*11read_number*
    .text.*Parser*12add_defaults* .text.*Parser*14read_ipv4_addr* .text.*Parser*15parse_opt_value* .text.*Parser*15push_arg_values* .text.*Parser*15resolve_pending* .text.*Parser*16check_terminator*
    .text.*Parser*16get_matches_with* .text.*Parser*16start_custom_arg* .text.*Parser*19possible_subcommand* .text.*Parser*5react* .text.*Parts*12record_debug* .text.*Parts*3put* .text.*Passwords*4feed*
    .text.*Path*10is_symlink* .text.*Path*11to_path_buf* .text.*Path*17equal_same_length* .text.*Path*20with_added_extension* .text.*Path*2of* .text.*Path*3fmt* .text.*Path*4name* .text.*Path*6exists*
    .text.*Path*6is_dir* .text.*Path*6parent* .text.*Path*6to_str* .text.*Path*7is_file* .text.*Path*9file_name* .text.*Path*9to_string* .text.*Path*_join* .text.*Path*_starts_with*
    .text.*Path*_strip_prefix* .text.*Path*_with_file_name* .text.*PathBuf*15compact_sort_by* .text.*PathBuf*2eq* .text.*PathBuf*4push* .text.*PathBuf*7type_id* .text.*PathBuf*_add_extension*
    .text.*PathBuf*_push* .text.*PathBufValueParser*10parse_ref_* .text.*PathBufValueParser*7type_id* .text.*PathBufValueParser*9parse_ref* .text.*PathTable*9only_used* .text.*PemFile*8describe*
    .text.*Piece*17equal_same_length* .text.*Policy*11with_bounds* .text.*Policy*5clone* .text.*Poll*4KEYS* .text.*Poll*7default* .text.*PollEvented*17new_with_interest* .text.*PollEvented*4drop*
    .text.*PollFn*12poll_proceed*6Future*4poll* .text.*Position*4KEYS* .text.*PreparedUplinks*4read* .text.*Presence*4KEYS* .text.*Presence*5leave* .text.*Presence*7default*
    .text.*ProblemKind*14redacted_about* .text.*ProblemKind*3row* .text.*ProblemKind*4name* .text.*ProblemKind*5about* .text.*Process*4wait* .text.*Profile*4KEYS* .text.*Properties*4KEYS*
    .text.*ProtocolEndpoint*12version_name* .text.*ProtocolEndpoint*13owes_too_much* .text.*ProtocolEndpoint*8deadline* .text.*ProtocolEndpoint*8identity* .text.*ProtocolEndpoint*9is_joined*
    .text.*Queue*12stream_facts* .text.*Queue*13recorded_name* .text.*Queue*8dispatch* .text.*QueueBounds*13text_argument* .text.*QueueBounds*2eq* .text.*QueueBounds*4KEYS* .text.*QueueBounds*5clone*
    .text.*QueueBounds*9is_stream* .text.*QueueClasses*13closest_first* .text.*QueueClasses*6tables* .text.*QueueStatus*15compact_sort_by* .text.*Queues*6insert* .text.*Range*8iterator*8Iterator*4next*
    .text.*RangeInclusive*14contains_token* .text.*RangeInclusive*8contains* .text.*RangeMut*11remove_next* .text.*RangeMut*4park* .text.*RangeMut*6settle* .text.*RangeMut*8activate*
    .text.*RangeMut*8seek_end* .text.*RangeMut*9flush_end* .text.*Ranges*13are_uncertain* .text.*Ranges*5touch* .text.*RawBranchBuilder*13write_nth_key* .text.*RawBranchBuilder*14required_bytes*
    .text.*RawBranchBuilder*16write_first_page* .text.*RawBtree*15verify_checksum* .text.*RawBtree*22verify_checksum_helper* .text.*RawLeafBuilder*4drop* .text.*RawLeafBuilder*6append*
    .text.*RawLeafBuilder*7key_end* .text.*RawTable*10*14reserve_rehash*10FixedState* .text.*RawTable*10*14reserve_rehash*12FastHasher64* .text.*RawTable*14reserve_rehash*10*12FastHasher64*
    .text.*RawTable*14reserve_rehash*10FixedState*10* .text.*RawTable*4find* .text.*RawTableInner*16drop_inner_table* .text.*RawTableInner*17new_uninitialized*
    .text.*RawTableInner*22fallible_with_capacity* .text.*RawVec*10btree_base*11BtreeHeader*8grow_one* .text.*RawVec*10dispatcher*9Registrar*8grow_one* .text.*RawVec*11matched_arg*10MatchedArg*8grow_one*
    .text.*RawVec*11socket_pool*4Slot*8grow_one* .text.*RawVec*12btree_cursor*6Branch*8grow_one* .text.*RawVec*12scheduled_io*11ScheduledIo*8grow_one*
    .text.*RawVec*12subscription*16SubscribeOptions*8grow_one* .text.*RawVec*15buddy_allocator*14BuddyAllocator*8grow_one* .text.*RawVec*19transaction_tracker*13TransactionId*8grow_one*
    .text.*RawVec*20signal_hook_registry*4Slot*8grow_one* .text.*RawVec*2id*2Id*8grow_one* .text.*RawVec*3arg*3Arg*8grow_one* .text.*RawVec*3cap*4Step*8grow_one* .text.*RawVec*3std*6System*8grow_one*
    .text.*RawVec*3vec*3Vec*8grow_one* .text.*RawVec*4Sync*4Send*8grow_one* .text.*RawVec*4base*10PageNumber*8grow_one* .text.*RawVec*4drop* .text.*RawVec*4plan*4Term*8grow_one*
    .text.*RawVec*4roff*6Inline*8grow_one* .text.*RawVec*4sync*3Arc*8grow_one* .text.*RawVec*4wake*5Waker*8grow_one* .text.*RawVec*5queue*5Queue*8grow_one* .text.*RawVec*5range*5Range*8grow_one*
    .text.*RawVec*5sites*14ReportedUplink*8grow_one* .text.*RawVec*5sites*15ReportedProblem*8grow_one* .text.*RawVec*6borrow*3Cow*8grow_one* .text.*RawVec*6os_str*8OsString*8grow_one*
    .text.*RawVec*6secret*6Secret*8grow_one* .text.*RawVec*6status*7Problem*8grow_one* .text.*RawVec*6string*5Regex*8grow_one* .text.*RawVec*6string*6String*8grow_one*
    .text.*RawVec*6syntax*10Expression*8grow_one* .text.*RawVec*7command*7Command*8grow_one* .text.*RawVec*7drivers*10UnsentLine*8grow_one* .text.*RawVec*8exchange*8Exchange*8grow_one*
    .text.*RawVec*8registry*8SeriesId*8grow_one* .text.*RawVec*9endianity*12LittleEndian*8grow_one* .text.*RawVecInner*10deallocate* .text.*RawVecInner*14grow_amortized*
    .text.*RawVecInner*15try_allocate_in* .text.*RawVecInner*16shrink_unchecked* .text.*RawVecInner*16with_capacity_in* .text.*Rc*3new* .text.*Rc*9drop_slow* .text.*ReadDir*4next*
    .text.*ReadGuard*10free_bytes* .text.*ReadGuard*11sync_folder* .text.*ReadGuard*4list* .text.*ReadGuard*4open* .text.*ReadGuard*6remove* .text.*ReadGuard*6rename*
    .text.*ReadOnlyTable*15range_in_bounds* .text.*ReadOnlyTable*3new* .text.*ReadStrategy*6record* .text.*ReadTransaction*10open_table* .text.*ReadView*3get* .text.*ReadView*4walk*10check_file*10*
    .text.*ReadView*4walk*11*11read_clocks* .text.*ReadView*4walk*11SeriesStore*9read_gaps* .text.*ReadView*4walk*3get* .text.*ReadView*6marker* .text.*Reader*12section_with* .text.*Reader*3new*
    .text.*Reader*5names* .text.*Reader*8built_in* .text.*Readings*6outage* .text.*Readings*6retain* .text.*Receiver*12recv_timeout* .text.*Receiver*4drop* .text.*Recovered*15recover_records*
    .text.*Recovered*16recover_messages* .text.*Recovered*17check_backlog_age* .text.*Recovered*6finish* .text.*RefCell*6borrow* .text.*RefusedClient*2of* .text.*RegionTracker*3new*
    .text.*RegionTracker*6to_vec* .text.*Register*4KEYS* .text.*Registration*4drop* .text.*Registration*6handle* .text.*Registration*9readiness* .text.*RegistrationSet*10deregister*
    .text.*RegistrationSet*8allocate* .text.*Reloader*11follow_zone* .text.*Reloader*12take_signals* .text.*Reloader*5watch* .text.*Repeats*11clear_cache* .text.*Reports*3new* .text.*Repr*2eq*
    .text.*Repr*5clone* .text.*Required*8describe* .text.*RestoreOnPending*4drop* .text.*Result*2ok* .text.*Result*6expect* .text.*Result*9into_iter* .text.*RetryPauses*5after* .text.*RetryPauses*5first*
    .text.*Rev*5eq_by* .text.*RngSeed*3new* .text.*RngSeedGenerator*9next_seed* .text.*Route*10is_implied* .text.*Route*13capture_names* .text.*Route*17equal_same_length*
    .text.*Route*4KEYS*6FnOnce*9call_once* .text.*Route*5clone* .text.*Route*7default* .text.*RowAccount*10add_record* .text.*RowAccount*10end_record* .text.*Rows*3set* .text.*Rule*12output_topic*
    .text.*Rule*4KEYS*6FnOnce*9call_once* .text.*Rule*4kind* .text.*Rule*5clone* .text.*Rule*7default* .text.*RuleService*9configure* .text.*Rules*12set_captions* .text.*Rules*13retire_others*
    .text.*Run*11take_events* .text.*Run*12withdraw_all* .text.*Run*6select* .text.*Run*7advance* .text.*Runtime*5enter* .text.*RwLock*7default* .text.*Rx*3pop* .text.*RxFuture*9poll_recv*
    .text.*SalvageNote*4load* .text.*SavepointTransactionState*14apply_on_abort* .text.*Scan*16incomplete_above* .text.*Schedule*10next_slice* .text.*Schedule*11plan_repair* .text.*Schedule*11set_trouble*
    .text.*Schedule*12find_request* .text.*Schedule*15essentials_file* .text.*Schedule*17note_damage_count* .text.*ScrubPacer*6due_at* .text.*SecretDigests*10changed_in* .text.*SecretDigests*4read*
    .text.*SecretForm*8describe* .text.*Section*6tables* .text.*Semaphore*13acquire_owned* .text.*Semaphore*3new* .text.*Semaphore*7release* .text.*Sender*12store_thread*7Request*4send*
    .text.*Sender*13series_thread*7Request*4send* .text.*SenderDropGuard*4drop* .text.*SeriesAnswer*7deliver* .text.*SeriesFile*12check_format* .text.*SeriesFile*6attach* .text.*SeriesFile*6detach*
    .text.*SeriesFile*7inspect* .text.*SeriesOpener*7attempt* .text.*SeriesOpener*8is_empty* .text.*SeriesOpener*8unopened* .text.*SeriesStore*10check_file* .text.*SeriesStore*10size_limit*
    .text.*SeriesStore*11begin_audit* .text.*SeriesStore*11collections* .text.*SeriesStore*13finish_repair* .text.*SeriesStore*13forget_starts* .text.*SeriesStore*14collect_losses*
    .text.*SeriesStore*15add_common_gaps* .text.*SeriesStore*15find_common_gap* .text.*SeriesStore*15reconcile_names* .text.*SeriesStore*16forget_catalogue* .text.*SeriesStore*17write_own_records*
    .text.*SeriesStore*18set_default_limits* .text.*SeriesStore*21peek_last_transaction* .text.*SeriesStore*23review_room_for_surplus* .text.*SeriesStore*3new* .text.*SeriesStore*5adopt*
    .text.*SeriesStore*5space* .text.*SeriesStore*8outlooks* .text.*SeriesStore*8try_open* .text.*SeriesStore*9open_file* .text.*SeriesStore*9read_file* .text.*SeriesThread*14send_collected*
    .text.*SeriesThread*4send* .text.*SeriesThread*7figures* .text.*SeriesWorker*13correct_times* .text.*SeriesWorker*13report_losses* .text.*SeriesWorker*14readable_store*
    .text.*SeriesWorker*14restore_clocks* .text.*SeriesWorker*15retry_if_needed* .text.*SeriesWorker*6health* .text.*Server*11update_date* .text.*Service*18is_about_unchecked* .text.*Service*3new*
    .text.*Service*4list* .text.*Service*4read* .text.*Service*5check* .text.*Service*7require* .text.*Services*14with_setpoints*19configure_setpoints* .text.*SessionRecord*2of* .text.*SessionRecord*3put*
    .text.*Setpoint*4KEYS* .text.*Setpoint*7default* .text.*SettingsSource*4read* .text.*Sha256*14finalize_fixed* .text.*Sha256*6update* .text.*Sha256VarCore*22finalize_variable_core* .text.*Share*4show*
    .text.*Share*8describe* .text.*SharedBodies*13forget_unused* .text.*Signature*4read* .text.*Sites*9configure* .text.*SitesSettings*4KEYS* .text.*SitesSettings*6tables* .text.*SitesSettings*7default*
    .text.*Size*4show* .text.*Size*8describe* .text.*Sleep*11new_timeout* .text.*Slot*4read* .text.*Slot*7to_page* .text.*Socket*4bind* .text.*SocketAddr*3fmt* .text.*SocketAddr*8from_str*
    .text.*SocketAddrV4*3fmt* .text.*SocketPath*10set_access* .text.*SocketPath*4make* .text.*SocketPath*6is_own* .text.*SocketPool*3end* .text.*SocketPool*7acquire* .text.*Source*11get_raw_str*
    .text.*Source*3lex* .text.*Source*4only* .text.*SourceFile*3new* .text.*SourceFile*7resolve* .text.*SourceFile*8location* .text.*Span*3get* .text.*Spanned*5clone* .text.*SpawnHooks*4drop*
    .text.*Split*8iterator*8Iterator*4next* .text.*SplitInclusive*4next* .text.*SplitInternal*4next* .text.*SplitInternal*7get_end* .text.*SplitWhitespace*4next* .text.*SplitWhitespace*7collect*
    .text.*SpoolAgeForm*4show* .text.*SpoolAgeForm*8describe* .text.*Staging*12committed_id* .text.*Staging*12is_committed* .text.*State*11close_write* .text.*State*12finish_table*
    .text.*State*14try_keep_alive* .text.*State*22transition_to_terminal* .text.*State*33transition_to_join_handle_dropped* .text.*State*37add_active_transaction_lock_reference*
    .text.*State*40remove_active_transaction_lock_reference* .text.*State*9close_key* .text.*Stderr*9write_all* .text.*StderrRaw*9write_all* .text.*Stdio*14to_child_stdio*
    .text.*Storage*16get_or_init_slow* .text.*Storage*4KEYS* .text.*Storage*6tables* .text.*Storage*7default* .text.*StorageError*15from_lock_error* .text.*Store*15backlog_trouble* .text.*Store*4open*
    .text.*Store*5usage* .text.*Store*6replay* .text.*StoreFigures*5wrote* .text.*StoreServer*11finish_work* .text.*StoreThread*4send* .text.*StoreWorker*14handle_timeout* .text.*StoreWorker*3new*
    .text.*Stored*4read* .text.*StrSearcher*10next_match* .text.*StrSearcher*3new* .text.*Stream*13poll_shutdown* .text.*String*10write_char* .text.*String*14slice_contains*
    .text.*String*15compact_sort_by* .text.*String*15from_utf8_lossy* .text.*String*17equal_same_length* .text.*String*2eq* .text.*String*2ne* .text.*String*4core*3fmt*7Display* .text.*String*5clone*
    .text.*String*9write_str* .text.*StyledStr*4from* .text.*SyncWaker*10unregister* .text.*SyncedFiles*4list* .text.*SyncedFiles*4read* .text.*SystemFiles*9read_link*
    .text.*SystemNamespace*17open_system_table* .text.*SystemNamespace*21get_system_table_root* .text.*SystemTime*14duration_since* .text.*SystemTime*3now* .text.*Table*4read* .text.*Table*4walk*
    .text.*Table*5range* .text.*TableNamespace*9set_dirty* .text.*TableTree*11list_tables* .text.*TableTree*12count_tables* .text.*TableTree*15visit_all_pages* .text.*TableTree*16verify_checksums*
    .text.*TableTree*17get_table_untyped* .text.*TableTree*3new* .text.*TableTree*9get_table* .text.*TableTreeMut*12delete_table* .text.*TableTreeMut*23stage_update_table_root*
    .text.*TableTreeMut*24finalize_dirty_checksums* .text.*TableTreeMut*24flush_table_root_updates* .text.*TableTreeMut*28clear_root_updates_and_close*
    .text.*TableTreeMut*33create_table_and_flush_table_root* .text.*TableTreeMut*4drop* .text.*TableTreeMut*9get_table* .text.*TableView*5range* .text.*Tagging*3new* .text.*Take*4read*
    .text.*Tasks*5start* .text.*TcpListener*10local_addr* .text.*TcpSocket*6new_v4* .text.*TcpStream*10deregister* .text.*TcpStream*11set_nodelay* .text.*TcpStream*13poll_shutdown* .text.*Template*2eq*
    .text.*Template*4uses* .text.*Template*5parse* .text.*Template*7literal* .text.*Template*8of_names* .text.*Template*9to_string* .text.*Text*4show* .text.*Text*8describe* .text.*Thread*12park_timeout*
    .text.*Thread*3new* .text.*ThreadId*3new* .text.*Time*4show* .text.*Time*5check* .text.*Time*8describe* .text.*TimeFormat*2eq* .text.*TimerEntry*4drop* .text.*TlsFiles*4KEYS* .text.*Tokens*4next*
    .text.*TokioTimer*11sleep_until* .text.*TokioTimer*3now* .text.*TopicFilter*5parse* .text.*TopicIndex*3new* .text.*TopicIndex*6insert* .text.*TopicIndex*8add_node* .text.*TopicIndex*9add_child*
    .text.*TopicName*5parse* .text.*Topology*3new* .text.*TransactionHeader*10from_bytes* .text.*TransactionHeader*8to_bytes* .text.*TransactionIdWithPagination*7compare*
    .text.*TransactionTracker*20any_savepoint_exists* .text.*TransactionTracker*21end_write_transaction* .text.*TransactionTracker*22reserve_transaction_id*
    .text.*TransactionTracker*27register_non_durable_commit* .text.*TransactionTracker*33clear_pending_non_durable_commits* .text.*TransactionTracker*35oldest_local_referenced_transaction*
    .text.*TransactionTracker*38mark_non_durable_freed_pages_processed* .text.*TransactionalMemory*10get_layout* .text.*TransactionalMemory*11free_helper* .text.*TransactionalMemory*11lock_header*
    .text.*TransactionalMemory*11lock_writer* .text.*TransactionalMemory*11read_header* .text.*TransactionalMemory*12write_header* .text.*TransactionalMemory*13get_data_root*
    .text.*TransactionalMemory*15allocate_helper* .text.*TransactionalMemory*15get_system_root* .text.*TransactionalMemory*16read_file_header* .text.*TransactionalMemory*18non_durable_commit*
    .text.*TransactionalMemory*19mark_page_allocated* .text.*TransactionalMemory*20load_allocator_state* .text.*TransactionalMemory*21allocate_helper_retry*
    .text.*TransactionalMemory*21reset_allocator_state* .text.*TransactionalMemory*21used_two_phase_commit* .text.*TransactionalMemory*24is_valid_allocator_state*
    .text.*TransactionalMemory*25oldest_active_transaction* .text.*TransactionalMemory*28unpersisted_data_freed_pages* .text.*TransactionalMemory*33get_last_committed_transaction_id*
    .text.*TransactionalMemory*6commit* .text.*TransactionalMemory*8get_page* .text.*Transport*3new* .text.*TwoWaySearcher*14maximal_suffix* .text.*TwoWaySearcher*22reverse_maximal_suffix*
    .text.*TwoWaySearcher*4next* .text.*Tx*10find_block* .text.*TypeName*10from_bytes* .text.*UncommittedPages*6insert* .text.*UncommittedPages*6remove* .text.*Unit*4find* .text.*UnixListener*6accept*
    .text.*UnixStream*8register* .text.*UnpersistedState*5clear* .text.*UnrepairedDatabaseHeader*19select_primary_slot* .text.*UnrepairedDatabaseHeader*20layout_from_file_len*
    .text.*UnrepairedDatabaseHeader*8finalize* .text.*UntypedBtreeMut*31finalize_dirty_checksums_helper* .text.*Uplink*4KEYS*6FnOnce*9call_once* .text.*Uplink*7default* .text.*Uplinks*14apply_settings*
    .text.*Uplinks*14missing_fields* .text.*Uplinks*3new* .text.*Uplinks*9configure* .text.*Usage*23get_required_usage_from* .text.*Utf8Chunks*4next* .text.*VacantEntry*3vec*3Vec*12insert_entry*
    .text.*VacantEntry*5error*8Location*12insert_entry* .text.*VacantEntry*5queue*10QueueIndex*12insert_entry* .text.*VacantEntry*6ingest*10Collection*12insert_entry* .text.*VacantEntry*6insert*
    .text.*VacantEntry*6string*6String*12insert_entry* .text.*VacantEntry*7devalue*7DeValue*12insert_entry* .text.*VacantEntry*7metered*5Meter*12insert_entry* .text.*ValidateWhitespace*10simple_key*
    .text.*ValidateWhitespace*10whitespace* .text.*ValidateWhitespace*11key_val_sep* .text.*ValidateWhitespace*14std_table_open* .text.*ValidateWhitespace*15std_table_close*
    .text.*ValidateWhitespace*6scalar* .text.*ValidateWhitespace*7key_sep* .text.*ValidateWhitespace*7newline* .text.*ValueParser*15possible_values* .text.*ValueParser*16any_value_parser*
    .text.*ValueParser*7type_id* .text.*ValueParser*9parse_ref* .text.*Values*3new* .text.*Values*8iterator*8Iterator*4next* .text.*ValuesMut*4next* .text.*Vec*10*11Connections*9from_iter*
    .text.*Vec*10*8SECTIONS*9from_iter* .text.*Vec*10clone_from* .text.*Vec*10simple_key* .text.*Vec*10whitespace* .text.*Vec*11all_uplinks*14filled_uplinks*9from_iter* .text.*Vec*11key_val_sep*
    .text.*Vec*11spec_extend* .text.*Vec*13*8SECTIONS*9from_iter* .text.*Vec*13with_capacity* .text.*Vec*14extend_trusted*4iter*8IntoIter* .text.*Vec*14extend_trusted*5slice*4Iter*
    .text.*Vec*14extend_trusted*6String*6as_str* .text.*Vec*14extend_trusted*6String*7warning* .text.*Vec*14extend_trusted*6option*8IntoIter* .text.*Vec*14extend_trusted*6result*8IntoIter*
    .text.*Vec*14std_table_open* .text.*Vec*15*8SECTIONS*9from_iter* .text.*Vec*15std_table_close* .text.*Vec*16into_boxed_slice* .text.*Vec*2eq* .text.*Vec*3Log*8SECTIONS*9from_iter*
    .text.*Vec*3ids*7QueueId*9from_iter* .text.*Vec*3ops*4drop*4Drop* .text.*Vec*3ops*5index*5Index* .text.*Vec*3set*8IntoIter*9from_iter* .text.*Vec*4Auth*8SECTIONS*9from_iter*
    .text.*Vec*4Send*4drop*4Drop* .text.*Vec*4core*5clone*5Clone* .text.*Vec*4iter*15SplitWhitespace*9from_iter* .text.*Vec*4iter*5Split*9from_iter* .text.*Vec*4push*
    .text.*Vec*5Entry*10assignment*9from_iter* .text.*Vec*5OsStr*5clone*5Clone* .text.*Vec*5dedup* .text.*Vec*5drain* .text.*Vec*5model*8SECTIONS*9from_iter* .text.*Vec*5table*5Shape*4read*
    .text.*Vec*5waker*5Entry*6remove* .text.*Vec*6Limits*8SECTIONS*9from_iter* .text.*Vec*6extend*8flat_set*7FlatSet* .text.*Vec*6option*8IntoIter*9from_iter* .text.*Vec*6retain*7Service*5check*
    .text.*Vec*6scalar* .text.*Vec*6tables* .text.*Vec*7Storage*8SECTIONS*9from_iter* .text.*Vec*7Tagging*3new*9from_iter* .text.*Vec*7ToOwned*8to_owned*9from_iter* .text.*Vec*7collect*6Extend*6extend*
    .text.*Vec*7key_sep* .text.*Vec*7newline* .text.*Vec*7reserve* .text.*Vec*8Identity*8SECTIONS*9from_iter* .text.*Vec*8dedup_by* .text.*Vec*8push_mut* .text.*Vec*9index_mut*
    .text.*VecDeque*11spec_extend* .text.*VecDeque*12slice_ranges* .text.*VecDeque*12store_thread*4Work*4grow* .text.*VecDeque*13push_back_mut* .text.*VecDeque*3ids*12ConnectionId*4grow*
    .text.*VecDeque*3ops*4drop*4Drop* .text.*VecDeque*5bytes*5Bytes*4iter* .text.*VecDeque*6string*6String*4grow* .text.*VecDeque*7outputs*13GatewayOutput*4grow* .text.*VecDeque*7repeats*4Line*4grow*
    .text.*VecDeque*9shrink_to* .text.*VecMap*6insert* .text.*Verb*10add_shared* .text.*Verb*5about* .text.*Verb*5route* .text.*Verb*5verbs* .text.*Verb*9arguments* .text.*View*14bounded_losses*
    .text.*View*15dropping_queues* .text.*View*15unapplied_edits* .text.*View*16changed_bindings* .text.*View*16overdue_warnings* .text.*View*5dated* .text.*View*6causes* .text.*View*7bounded*
    .text.*View*7figures* .text.*WaitingLimit*3new* .text.*Waker*10try_select* .text.*Waker*4wake* .text.*Waker*6notify* .text.*Walk*7descend* .text.*Weak*4drop* .text.*Wheel*6remove* .text.*Words*4show*
    .text.*Words*8describe* .text.*WorkerMetrics*13set_thread_id* .text.*WritablePage*4drop* .text.*WriteTransaction*10open_table* .text.*WriteTransaction*11abort_inner*
    .text.*WriteTransaction*11commit_with* .text.*WriteTransaction*14page_allocator* .text.*WriteTransaction*19commit_inner_helper* .text.*WriteTransaction*19extract_freed_pages*
    .text.*WriteTransaction*24store_system_freed_pages* .text.*WriteTransaction*26flush_data_allocated_pages* .text.*WriteTransaction*26store_data_freed_pages_for*
    .text.*WriteTransaction*27write_allocated_pages_entry* .text.*WriteTransaction*31apply_savepoint_state_on_commit* .text.*WriteTransaction*37process_data_freed_pages_after_commit*
    .text.*WriteTransaction*4drop* .text.*WriterLock*4drop* .text.*Written*13replace_whole* .text.*Written*4text* .text.*Written*6member* .text.*Zone*2eq* .text.*Zone*5clone* .text.*Zone*5local*
    .text.*Zone*5parse* .text.*Zone*6system* .text.*Zone*7default* .text.*__macro_support*__is_enabled* .text.*__rustc*__rust_alloc_zeroed* .text.*__rustc*__rust_realloc* .text.*_fmt* .text.*_fmt_inner*
    .text.*abs*4open* .text.*accept*7handler* .text.*access*5check* .text.*address*10address_of* .text.*advice*11parse_typed* .text.*advice*5doubt* .text.*alloc*raw_vec*RawVec*8grow_one*
    .text.*alloc*str*17join_generic_copy* .text.*alloc*string*String*4push* .text.*alloc*sync*Arc*9drop_slow* .text.*alloc*vec*9from_elem* .text.*arg*10with_c_str* .text.*auxv*14init_auxv_impl*
    .text.*auxv*18init_from_aux_iter* .text.*auxv*19init_from_auxv_file* .text.*auxv*19pr_get_auxv_dynamic* .text.*avx2*20validate_utf8_compat* .text.*backend*13give_to_owner*
    .text.*backend*16name_other_owner* .text.*backend*9take_lock* .text.*backtrace*__rust_begin_short_backtrace*10*11* .text.*backtrace*__rust_begin_short_backtrace*11StoreThread*5start*
    .text.*backtrace*__rust_begin_short_backtrace*12SeriesThread*5start* .text.*backtrace*__rust_begin_short_backtrace*13*10* .text.*backtrace*__rust_begin_short_backtrace*5Audit*5start*
    .text.*backtrace*__rust_begin_short_backtrace*7process*8ExitCode* .text.*backtrace*__rust_begin_short_backtrace*9Passwords*5start*
    .text.*backtrace*__rust_begin_short_backtrace*9time_sync*15is_synchronised* .text.*ban_file*4list* .text.*batching*5check* .text.*binary*5check* .text.*boxed*14box_new_uninit*
    .text.*btree*17merge_freed_pages* .text.*btree*map*BTreeMap*5entry* .text.*btree_base*23retained_after_removals* .text.*btree_cursor*17lower_bound_entry* .text.*btree_cursor*5entry*
    .text.*btree_cursor*8key_data* .text.*btree_cursor*9entry_ref* .text.*cache*21detect_and_initialize* .text.*cached_file*15zero_filled_arc* .text.*calendar*4show*
    .text.*callsite*25rebuild_callsite_interest* .text.*captions*4TIME* .text.*certificates*5check* .text.*changes*12written_keys* .text.*char*13is_whitespace* .text.*char*8to_digit*
    .text.*checks*11sound_rules* .text.*checks*13check_on_call* .text.*checks*14check_counting* .text.*checks*18check_republishing* .text.*checks*23add_summary_collections* .text.*checks*5check*
    .text.*clock*4wall* .text.*clock*9booted_ms* .text.*clock*9system_ms* .text.*clone*13clone_subtree*10Collection*6Global* .text.*clone*13clone_subtree*5Rules*6Global*
    .text.*clone*13clone_subtree*6String*6Global* .text.*clone*13clone_subtree*9SetValZST*6Global* .text.*collections*12take_answers* .text.*collections*14default_limits*
    .text.*collections*16collection_plans* .text.*collections*16collection_rules* .text.*collections*22figures_unless_stalled* .text.*collections*24check_series_transaction*
    .text.*collections*btree*node*12slice_insert* .text.*collections*vec_deque*VecDeque*4grow* .text.*context*5defer* .text.*conv*12ret_owned_fd* .text.*count*23char_count_general_case*
    .text.*count*8plus_one* .text.*crc32fast*4hash* .text.*current*12init_current* .text.*database*11first_entry* .text.*database*13marker_record* .text.*database*3get* .text.*database*3put*
    .text.*db*14close_database* .text.*db*15commit_and_trim* .text.*db*26sync_persistent_savepoints* .text.*db*34begin_write_with_allocation_policy* .text.*deadlines*5check*
    .text.*default_read_to_end*16small_probe_read* .text.*diagnosis*9diagnoses* .text.*digests*8of_lists* .text.*disk*10read_whole* .text.*disk*11write_whole* .text.*disk*6create*
    .text.*doctor*13file_problems* .text.*doctor*4disk* .text.*doctor*5modes* .text.*doctor*8settings* .text.*document*12descend_path* .text.*document*12opt_dot_keys* .text.*document*14opt_whitespace*
    .text.*document*17on_expression_key* .text.*document*18ws_comment_newline* .text.*document*25on_expression_key_val_sep* .text.*document*3eof* .text.*document*9on_scalar* .text.*doubt*12alarm_expire*
    .text.*doubt*15limited_sensors* .text.*doubt*15shortest_expire* .text.*doubt*17commanding_inputs* .text.*downlink*5TOPIC* .text.*drivers*5check* .text.*env*7args_os* .text.*env*_var*
    .text.*env*_var_os* .text.*escalation*5check* .text.*essentials*3crc* .text.*essentials*4read* .text.*essentials*5write* .text.*exchange*6finish* .text.*exchange*8names_in*
    .text.*faults*11file_faults* .text.*fields*10put_varint* .text.*figures*14fill_of_limits* .text.*figures*4fill* .text.*file_stamp*5stamp* .text.*file_system*6locate* .text.*findings*4join*
    .text.*findings*8key_path* .text.*flatten*17and_then_or_clear*8Iterator*4next* .text.*float*32float_to_decimal_common_shortest* .text.*flt2dec*17digits_to_dec_str* .text.*fmt*5write*
    .text.*fmt*6format* .text.*for_each*4call*9into_iter*8IntoIter* .text.*form*10check_name* .text.*form*6quoted* .text.*format*12format_inner* .text.*format*15stopped_cleanly* .text.*format*9signature*
    .text.*format_shortest_opt*14round_and_weed* .text.*forms*18parse_named_filter* .text.*forms*6SOURCE* .text.*forwarding*5check* .text.*fs*11remove_file* .text.*fs*12canonicalize*
    .text.*fs*14remove_dir_all* .text.*fs*15set_permissions* .text.*fs*16symlink_metadata* .text.*fs*24buffer_capacity_required* .text.*fs*6rename* .text.*fs*8metadata* .text.*fs*8read_dir*
    .text.*fs*9read_link* .text.*functions*5sleep* .text.*futex*10futex_wake* .text.*futile_keys*8warnings* .text.*gateway*3RUN* .text.*gateway_name*10given_name* .text.*gateway_name*10machine_id*
    .text.*gateway_name*7name_of* .text.*gatewayd*4main* .text.*gatewayd_config*14drop_in_folder* .text.*gatewayd_config*5files* .text.*gatewayd_config*8drop_ins* .text.*gatewayd_config*captions*5check*
    .text.*gatewayd_config*ingest*5check* .text.*gatewayd_config*model*Config*14filled_uplinks* .text.*gatewayd_config*syntax*5parse* .text.*gatewayd_rules*plan*Plan*3new*
    .text.*gatewayd_uplink*Uplinks*17configure_entries* .text.*grace*10put_bounds* .text.*grisu*19format_shortest_opt* .text.*handshake*14lower_priority* .text.*header*6tables* .text.*health*5check*
    .text.*health*5id_of* .text.*health*6review* .text.*host*5basis* .text.*http*5serve*6stream*6Stream* .text.*identity*14remember_files* .text.*identity_files*12has_variable* .text.*imp*12make_handler*
    .text.*imp*18initialize_or_wait* .text.*in_place_collect*13needs_realloc* .text.*in_place_collect*18from_iter_in_place* .text.*ingest*11named_route* .text.*ingest*15show_durability*
    .text.*ingest*20check_old_timestamps* .text.*ingest*4ZONE* .text.*ingest*6FILTER* .text.*init_get*10init_inner* .text.*inputs*12adopt_inputs* .text.*insight*9status_of*
    .text.*io*19default_read_to_end*2fs*4File* .text.*isatty*11is_terminal* .text.*journal*10read_slots* .text.*journal*11mark_unused* .text.*key*6enable* .text.*key*6on_key* .text.*key*8more_key*
    .text.*lexer*14lex_ascii_char* .text.*lexer*14lex_whitespace* .text.*lifecycle*10http_state* .text.*lifecycle*10recover_on* .text.*lifecycle*12bind_control* .text.*lifecycle*14accept_control*
    .text.*lifecycle*15spawn_unchecked* .text.*lifecycle*7recover* .text.*lines*5check* .text.*linux*19hashmap_random_keys* .text.*linux_android_with_fallback*4init* .text.*linux_like*8register*
    .text.*listeners*3log* .text.*listeners*5check* .text.*listeners*6accept* .text.*listeners*9bind_port* .text.*log*23report_broken_invariant* .text.*log*6moment* .text.*map*8map_fold*10*4Iter*
    .text.*map*8map_fold*11*8IntoIter* .text.*map*8map_fold*5slice*4Iter* .text.*map*8map_fold*6option*4Iter* .text.*memchr*12memchr_naive* .text.*memchr*14memchr_aligned* .text.*memchr*7memrchr*
    .text.*methods*15encode_utf8_raw* .text.*methods*25encode_utf8_raw_unchecked* .text.*mirrors*11original_of* .text.*mirrors*7records* .text.*mirrors*9mirror_of* .text.*modbus*5check*
    .text.*model*13check_storage* .text.*model*8SECTIONS*6Config*9call_once* .text.*model*8SECTIONS*6FnOnce*9call_once* .text.*mpmc*context*Context*3new* .text.*mpmc*list*Channel*4recv*
    .text.*mpsc*7channel* .text.*named_files*11all_secrets* .text.*named_files*6normal* .text.*new*12thread_start* .text.*node*10read_bytes* .text.*node*12slice_insert*12*
    .text.*node*12slice_insert*3vec*3Vec* .text.*node*12slice_insert*5error*8Location* .text.*node*12slice_insert*6borrow*3Cow* .text.*node*12slice_insert*7devalue*7DeValue*
    .text.*node*12slice_remove*6health*4Open* .text.*node*12slice_remove*6string*6String* .text.*node*8checksum* .text.*notes*4read* .text.*notices*7log_one* .text.*notify*4tell* .text.*oneshot*7outline*
    .text.*options*5check* .text.*overdue*8warnings* .text.*overview*14failing_routes* .text.*overview*7summary* .text.*pad_integral*12write_prefix* .text.*page*8page_crc*
    .text.*page_manager*13xxh3_checksum* .text.*park*10drop_waker* .text.*parser*10subcommand* .text.*parser*10value_name* .text.*parser*13without_verbs* .text.*parser*14parse_document*
    .text.*parser*8argument* .text.*parser*9read_verb* .text.*path*8absolute* .text.*policy*13broker_policy* .text.*policy*14keep_intervals* .text.*policy*6bounds* .text.*position*5check*
    .text.*process*11random_seed* .text.*profiles*5check* .text.*program*4main* .text.*ptr*13drop_in_place*10*13reserve_inner* .text.*ptr*13drop_in_place*10*6Global*
    .text.*ptr*13drop_in_place*10*7acquire* .text.*ptr*13drop_in_place*10*9TlsStream* .text.*ptr*13drop_in_place*10btree_base*11AccessGuard* .text.*ptr*13drop_in_place*10collisions*9Publisher*
    .text.*ptr*13drop_in_place*10connection*5State* .text.*ptr*13drop_in_place*10expression*10Expression* .text.*ptr*13drop_in_place*10file_stamp*5Stamp*
    .text.*ptr*13drop_in_place*10read_guard*11GuardedFile* .text.*ptr*13drop_in_place*10read_guard*9ReadGuard* .text.*ptr*13drop_in_place*10settlement*9Unsettled*
    .text.*ptr*13drop_in_place*10styled_str*9StyledStr* .text.*ptr*13drop_in_place*10table_tree*12TableTreeMut* .text.*ptr*13drop_in_place*10table_tree*9TableTree*
    .text.*ptr*13drop_in_place*10unreadable*15UnreadableQueue* .text.*ptr*13drop_in_place*11*8IntoIter* .text.*ptr*13drop_in_place*11TcpListener*6accept*
    .text.*ptr*13drop_in_place*11UnsavedName*18save_when_possible* .text.*ptr*13drop_in_place*11arg_matcher*10ArgMatcher* .text.*ptr*13drop_in_place*11arg_matches*10ArgMatches*
    .text.*ptr*13drop_in_place*11arg_matches*10SubCommand* .text.*ptr*13drop_in_place*11cached_file*12WritablePage* .text.*ptr*13drop_in_place*11cached_file*13LRUWriteCache*
    .text.*ptr*13drop_in_place*11cached_file*15PagedCachedFile* .text.*ptr*13drop_in_place*11collections*10Collection* .text.*ptr*13drop_in_place*11collections*12FailingRoute*
    .text.*ptr*13drop_in_place*11collections*12SkippingRule* .text.*ptr*13drop_in_place*11collections*16CollectionHealth* .text.*ptr*13drop_in_place*11collections*6Series*
    .text.*ptr*13drop_in_place*11collections*9ErrorLane* .text.*ptr*13drop_in_place*11connections*14HttpConnection* .text.*ptr*13drop_in_place*11connections*8Endpoint*
    .text.*ptr*13drop_in_place*11dispatchers*9Rebuilder* .text.*ptr*13drop_in_place*11file_system*10FileSystem* .text.*ptr*13drop_in_place*11join_handle*10JoinHandle*
    .text.*ptr*13drop_in_place*11matched_arg*10MatchedArg* .text.*ptr*13drop_in_place*11named_files*17secrets_of_driver* .text.*ptr*13drop_in_place*11named_files*17secrets_of_uplink*
    .text.*ptr*13drop_in_place*11socket_pool*10SlotPermit* .text.*ptr*13drop_in_place*11socket_pool*10SocketPool* .text.*ptr*13drop_in_place*11socket_pool*4Slot*
    .text.*ptr*13drop_in_place*11topic_index*10TopicIndex* .text.*ptr*13drop_in_place*11topic_index*4Node* .text.*ptr*13drop_in_place*11transaction*11Transaction* .text.*ptr*13drop_in_place*12*3Arg*
    .text.*ptr*13drop_in_place*12SeriesAnswer*4send* .text.*ptr*13drop_in_place*12SeriesThread*7figures* .text.*ptr*13drop_in_place*12btree_cursor*11CursorState*
    .text.*ptr*13drop_in_place*12btree_cursor*6Cursor* .text.*ptr*13drop_in_place*12btree_cursor*8EndState* .text.*ptr*13drop_in_place*12client_error*11ClientError*
    .text.*ptr*13drop_in_place*12group_commit*11GroupCommit* .text.*ptr*13drop_in_place*12page_manager*11HeaderGuard* .text.*ptr*13drop_in_place*12page_manager*13PageAllocator*
    .text.*ptr*13drop_in_place*12page_manager*14AllocatorState* .text.*ptr*13drop_in_place*12page_manager*16UncommittedPages* .text.*ptr*13drop_in_place*12page_manager*16UnpersistedState*
    .text.*ptr*13drop_in_place*12page_manager*19TransactionalMemory* .text.*ptr*13drop_in_place*12registration*12Registration* .text.*ptr*13drop_in_place*12scheduled_io*11ScheduledIo*
    .text.*ptr*13drop_in_place*12scheduled_io*9Readiness* .text.*ptr*13drop_in_place*12subscription*16SubscribeOptions* .text.*ptr*13drop_in_place*12transactions*14TableNamespace*
    .text.*ptr*13drop_in_place*12transactions*16WriteTransaction* .text.*ptr*13drop_in_place*12transactions*17AllocatorStateKey* .text.*ptr*13drop_in_place*12transactions*19AllocatorStateLatch*
    .text.*ptr*13drop_in_place*12transactions*25SavepointTransactionState* .text.*ptr*13drop_in_place*12transactions*27TransactionIdWithPagination* .text.*ptr*13drop_in_place*12value_parser*11ValueParser*
    .text.*ptr*13drop_in_place*13*10read_files* .text.*ptr*13drop_in_place*13*3new* .text.*ptr*13drop_in_place*13*6String* .text.*ptr*13drop_in_place*13NewConnection*16hand_to_protocol*
    .text.*ptr*13drop_in_place*13NewConnection*5admit* .text.*ptr*13drop_in_place*13NewConnection*7connect* .text.*ptr*13drop_in_place*13client_socket*12ClientSocket*
    .text.*ptr*13drop_in_place*13former_values*12FormerValues* .text.*ptr*13drop_in_place*14*3Vec* .text.*ptr*13drop_in_place*14*6doctor* .text.*ptr*13drop_in_place*14current_thread*6Handle*
    .text.*ptr*13drop_in_place*14denied_inbound*13DeniedInbound* .text.*ptr*13drop_in_place*14identity_files*12IdentityFile* .text.*ptr*13drop_in_place*14missing_fields*12MissingField*
    .text.*ptr*13drop_in_place*14possible_value*13PossibleValue* .text.*ptr*13drop_in_place*14series_opening*12SeriesOpener* .text.*ptr*13drop_in_place*15ListeningSocket*6accept*
    .text.*ptr*13drop_in_place*15active_listener*14ActiveListener* .text.*ptr*13drop_in_place*15batch_semaphore*7Acquire* .text.*ptr*13drop_in_place*15buddy_allocator*14BuddyAllocator*
    .text.*ptr*13drop_in_place*15device_settings*18SuggestionSettings* .text.*ptr*13drop_in_place*15gatewayd_broker*6Broker* .text.*ptr*13drop_in_place*15gatewayd_daemon*4Core*
    .text.*ptr*13drop_in_place*15table_tree_base*23InternalTableDefinition* .text.*ptr*13drop_in_place*16*9configure* .text.*ptr*13drop_in_place*16rustls_pki_types*14CertificateDer*
    .text.*ptr*13drop_in_place*17unreadable_topics*15UnreadableTopic* .text.*ptr*13drop_in_place*19configured_bindings*11BindingName*
    .text.*ptr*13drop_in_place*19extract_freed_pages*37process_data_freed_pages_after_commit* .text.*ptr*13drop_in_place*19transaction_tracker*18TransactionTracker*
    .text.*ptr*13drop_in_place*20signal_hook_registry*4Slot* .text.*ptr*13drop_in_place*21service_subscriptions*14ServiceMessage* .text.*ptr*13drop_in_place*21service_subscriptions*14ServiceRouting*
    .text.*ptr*13drop_in_place*27TransactionIdWithPagination*8PageList* .text.*ptr*13drop_in_place*2db*16TransactionGuard* .text.*ptr*13drop_in_place*2db*8Database*
    .text.*ptr*13drop_in_place*2fs*7ReadDir* .text.*ptr*13drop_in_place*2fs*8DirEntry* .text.*ptr*13drop_in_place*2id*2Id* .text.*ptr*13drop_in_place*2rc*2Rc* .text.*ptr*13drop_in_place*3Vec*8troubles*
    .text.*ptr*13drop_in_place*3acl*3Acl* .text.*ptr*13drop_in_place*3arg*3Arg* .text.*ptr*13drop_in_place*3ast*5Flags* .text.*ptr*13drop_in_place*3bus*3Bus* .text.*ptr*13drop_in_place*3cap*6Shared*
    .text.*ptr*13drop_in_place*3cap*6Writes* .text.*ptr*13drop_in_place*3cap*7Backend* .text.*ptr*13drop_in_place*3ext*10Extensions* .text.*ptr*13drop_in_place*3ids*11BatchNumber*
    .text.*ptr*13drop_in_place*3ids*12ConnectionId* .text.*ptr*13drop_in_place*3ids*6RowKey* .text.*ptr*13drop_in_place*3log*5Parts* .text.*ptr*13drop_in_place*3map*8BTreeMap*
    .text.*ptr*13drop_in_place*3tls*9TlsStream* .text.*ptr*13drop_in_place*3url*3Url* .text.*ptr*13drop_in_place*3url*6BusUrl* .text.*ptr*13drop_in_place*3vec*3Vec* .text.*ptr*13drop_in_place*4Sync*4Send*
    .text.*ptr*13drop_in_place*4ages*4Ages* .text.*ptr*13drop_in_place*4base*10PageNumber* .text.*ptr*13drop_in_place*4body*10AnswerBody* .text.*ptr*13drop_in_place*4cell*12BorrowRefMut*
    .text.*ptr*13drop_in_place*4cell*4Cell* .text.*ptr*13drop_in_place*4conn*5State* .text.*ptr*13drop_in_place*4conn*7Reading* .text.*ptr*13drop_in_place*4form*11Description*
    .text.*ptr*13drop_in_place*4gaps*12ReadingsLost* .text.*ptr*13drop_in_place*4held*4Held* .text.*ptr*13drop_in_place*4http*16ConnectionSource* .text.*ptr*13drop_in_place*4life*7Summary*
    .text.*ptr*13drop_in_place*4mail*7Address* .text.*ptr*13drop_in_place*4mail*7Mailbox* .text.*ptr*13drop_in_place*4node*4Link* .text.*ptr*13drop_in_place*4path*4Path*
    .text.*ptr*13drop_in_place*4path*7PathBuf* .text.*ptr*13drop_in_place*4path*7Segment* .text.*ptr*13drop_in_place*4peek*5Peeks* .text.*ptr*13drop_in_place*4plan*4Plan*
    .text.*ptr*13drop_in_place*4role*6Server* .text.*ptr*13drop_in_place*4rows*12WindowChange* .text.*ptr*13drop_in_place*4sync*3Arc* .text.*ptr*13drop_in_place*4taps*4Seen*
    .text.*ptr*13drop_in_place*4taps*4Taps* .text.*ptr*13drop_in_place*4task*7Trailer* .text.*ptr*13drop_in_place*4time*4Mono* .text.*ptr*13drop_in_place*4unit*4Unit*
    .text.*ptr*13drop_in_place*4unix*12InnerReadDir* .text.*ptr*13drop_in_place*4zone*4Zone* .text.*ptr*13drop_in_place*5Sleep*6Output* .text.*ptr*13drop_in_place*5batch*11SeriesBatch*
    .text.*ptr*13drop_in_place*5batch*5Batch* .text.*ptr*13drop_in_place*5batch*5Entry* .text.*ptr*13drop_in_place*5batch*7RowSpan* .text.*ptr*13drop_in_place*5boxed*3Box*
    .text.*ptr*13drop_in_place*5btree*15UntypedBtreeMut* .text.*ptr*13drop_in_place*5bytes*5Bytes* .text.*ptr*13drop_in_place*5c_str*7CString* .text.*ptr*13drop_in_place*5error*11ConfigError*
    .text.*ptr*13drop_in_place*5error*12StorageError* .text.*ptr*13drop_in_place*5error*16TransactionError* .text.*ptr*13drop_in_place*5error*5Error* .text.*ptr*13drop_in_place*5error*8ApiError*
    .text.*ptr*13drop_in_place*5event*5Event* .text.*ptr*13drop_in_place*5facts*13ListenerFacts* .text.*ptr*13drop_in_place*5facts*5Facts* .text.*ptr*13drop_in_place*5flows*5Flows*
    .text.*ptr*13drop_in_place*5frame*11FrameFormat* .text.*ptr*13drop_in_place*5grace*5Grace* .text.*ptr*13drop_in_place*5grace*7Overdue* .text.*ptr*13drop_in_place*5hours*5Hours*
    .text.*ptr*13drop_in_place*5local*19LocalDataEnterGuard* .text.*ptr*13drop_in_place*5local*6Shared* .text.*ptr*13drop_in_place*5local*7Context* .text.*ptr*13drop_in_place*5model*4Auth*
    .text.*ptr*13drop_in_place*5model*6Config* .text.*ptr*13drop_in_place*5model*8Identity* .text.*ptr*13drop_in_place*5names*5Names* .text.*ptr*13drop_in_place*5names*8Deletion*
    .text.*ptr*13drop_in_place*5plant*7Caption* .text.*ptr*13drop_in_place*5queue*14CollectionPlan* .text.*ptr*13drop_in_place*5route*5Route* .text.*ptr*13drop_in_place*5route*6Filter*
    .text.*ptr*13drop_in_place*5rules*4Rule* .text.*ptr*13drop_in_place*5rules*8Presence* .text.*ptr*13drop_in_place*5shape*5Shape* .text.*ptr*13drop_in_place*5sites*5Sites*
    .text.*ptr*13drop_in_place*5sleep*5Sleep* .text.*ptr*13drop_in_place*5start*8Findings* .text.*ptr*13drop_in_place*5state*13PendingReplay* .text.*ptr*13drop_in_place*5state*8Sessions*
    .text.*ptr*13drop_in_place*5state*9HttpState* .text.*ptr*13drop_in_place*5table*5Entry* .text.*ptr*13drop_in_place*5table*5Range* .text.*ptr*13drop_in_place*5table*5Table*
    .text.*ptr*13drop_in_place*5table*6Queues* .text.*ptr*13drop_in_place*5tally*5Event* .text.*ptr*13drop_in_place*5tokio*10TokioSleep* .text.*ptr*13drop_in_place*5users*5Users*
    .text.*ptr*13drop_in_place*5value*5Value* .text.*ptr*13drop_in_place*5watch*13feed_watchdog* .text.*ptr*13drop_in_place*5watch*8Receiver* .text.*ptr*13drop_in_place*5wills*4Will*
    .text.*ptr*13drop_in_place*5wills*5Wills* .text.*ptr*13drop_in_place*5write*7WriteId* .text.*ptr*13drop_in_place*6Answer*4send* .text.*ptr*13drop_in_place*6Driver*17secrets_of_driver*
    .text.*ptr*13drop_in_place*6Future*6Output* .text.*ptr*13drop_in_place*6Option*11PageRequest* .text.*ptr*13drop_in_place*6Option*4Prev* .text.*ptr*13drop_in_place*6accept*13NewConnection*
    .text.*ptr*13drop_in_place*6access*9ReadRules* .text.*ptr*13drop_in_place*6agenda*17PendingDeadLetter* .text.*ptr*13drop_in_place*6agenda*6Agenda* .text.*ptr*13drop_in_place*6agenda*9PurgeWait*
    .text.*ptr*13drop_in_place*6binary*5Field* .text.*ptr*13drop_in_place*6borrow*3Cow* .text.*ptr*13drop_in_place*6chunks*10SentChange* .text.*ptr*13drop_in_place*6chunks*11MovingChunk*
    .text.*ptr*13drop_in_place*6chunks*14BacklogRequest* .text.*ptr*13drop_in_place*6chunks*7Backlog* .text.*ptr*13drop_in_place*6chunks*8ColdRows* .text.*ptr*13drop_in_place*6client*10CreditPool*
    .text.*ptr*13drop_in_place*6client*6Client* .text.*ptr*13drop_in_place*6clocks*12DeviceClocks* .text.*ptr*13drop_in_place*6common*5Stdio* .text.*ptr*13drop_in_place*6copies*11Fingerprint*
    .text.*ptr*13drop_in_place*6copies*13SkippedCopies* .text.*ptr*13drop_in_place*6doctor*8Findings* .text.*ptr*13drop_in_place*6driver*6Driver* .text.*ptr*13drop_in_place*6faults*9FileFault*
    .text.*ptr*13drop_in_place*6grades*16ConfiguredLimits* .text.*ptr*13drop_in_place*6health*16CollectionHealth* .text.*ptr*13drop_in_place*6inputs*5Input* .text.*ptr*13drop_in_place*6layers*6Layers*
    .text.*ptr*13drop_in_place*6layout*6Layout* .text.*ptr*13drop_in_place*6layout*8Position* .text.*ptr*13drop_in_place*6ledger*6Ledger* .text.*ptr*13drop_in_place*6limits*10LimitPlans*
    .text.*ptr*13drop_in_place*6limits*13DefaultLimits* .text.*ptr*13drop_in_place*6marker*4Send* .text.*ptr*13drop_in_place*6method*6Method* .text.*ptr*13drop_in_place*6modbus*3Bus*
    .text.*ptr*13drop_in_place*6modbus*4Poll* .text.*ptr*13drop_in_place*6notice*6Notice* .text.*ptr*13drop_in_place*6notify*8Notified* .text.*ptr*13drop_in_place*6option*6Option*
    .text.*ptr*13drop_in_place*6os_str*5OsStr* .text.*ptr*13drop_in_place*6os_str*8OsString* .text.*ptr*13drop_in_place*6output*12OutputBuffer* .text.*ptr*13drop_in_place*6parser*10PendingArg*
    .text.*ptr*13drop_in_place*6parser*11ParseResult* .text.*ptr*13drop_in_place*6passed*12PassedCounts* .text.*ptr*13drop_in_place*6policy*10DeadLetter* .text.*ptr*13drop_in_place*6policy*11QueuePolicy*
    .text.*ptr*13drop_in_place*6policy*13GatewayPolicy* .text.*ptr*13drop_in_place*6policy*6Policy* .text.*ptr*13drop_in_place*6queues*11QueueBounds* .text.*ptr*13drop_in_place*6queues*12QueueClasses*
    .text.*ptr*13drop_in_place*6reader*5State* .text.*ptr*13drop_in_place*6reader*6Reader* .text.*ptr*13drop_in_place*6reader*8Document* .text.*ptr*13drop_in_place*6reader*8read_all*
    .text.*ptr*13drop_in_place*6region*13RegionTracker* .text.*ptr*13drop_in_place*6rounds*6Rounds* .text.*ptr*13drop_in_place*6rwlock*15RwLockReadGuard* .text.*ptr*13drop_in_place*6scalar*6Scalar*
    .text.*ptr*13drop_in_place*6secret*6Secret* .text.*ptr*13drop_in_place*6shares*6Shares* .text.*ptr*13drop_in_place*6source*10SourceFile* .text.*ptr*13drop_in_place*6status*11QueueStatus*
    .text.*ptr*13drop_in_place*6status*11TroubleKind* .text.*ptr*13drop_in_place*6status*6Remedy* .text.*ptr*13drop_in_place*6status*7Problem* .text.*ptr*13drop_in_place*6stream*10StreamNews*
    .text.*ptr*13drop_in_place*6stream*6Stream* .text.*ptr*13drop_in_place*6stream*7Streams* .text.*ptr*13drop_in_place*6stream*9TcpStream* .text.*ptr*13drop_in_place*6string*6String*
    .text.*ptr*13drop_in_place*6thread*6Thread* .text.*ptr*13drop_in_place*6topics*10SeenTopics* .text.*ptr*13drop_in_place*6topics*11BridgeTopic* .text.*ptr*13drop_in_place*6topics*14relayed_topics*
    .text.*ptr*13drop_in_place*6topics*6Topics* .text.*ptr*13drop_in_place*6uplink*10Credential* .text.*ptr*13drop_in_place*6uplink*15PreparedUplinks* .text.*ptr*13drop_in_place*6uplink*6Source*
    .text.*ptr*13drop_in_place*6uplink*6Uplink* .text.*ptr*13drop_in_place*6values*11Placeholder* .text.*ptr*13drop_in_place*7Uplinks*20subscribe_to_answers*
    .text.*ptr*13drop_in_place*7account*10RowAccount* .text.*ptr*13drop_in_place*7address*4Bind* .text.*ptr*13drop_in_place*7backend*10FolderFile* .text.*ptr*13drop_in_place*7backlog*11StoredChunk*
    .text.*ptr*13drop_in_place*7builder*7Builder* .text.*ptr*13drop_in_place*7changes*7Changes* .text.*ptr*13drop_in_place*7changes*7Mention* .text.*ptr*13drop_in_place*7channel*7Channel*
    .text.*ptr*13drop_in_place*7clients*13ClientSockets* .text.*ptr*13drop_in_place*7command*7Command* .text.*ptr*13drop_in_place*7context*7Context* .text.*ptr*13drop_in_place*7denials*12RefusedWrite*
    .text.*ptr*13drop_in_place*7denials*6Report* .text.*ptr*13drop_in_place*7denials*7Denials* .text.*ptr*13drop_in_place*7devalue*7DeValue* .text.*ptr*13drop_in_place*7digests*12SecretDigest*
    .text.*ptr*13drop_in_place*7drivers*6Driver* .text.*ptr*13drop_in_place*7endings*6Ending* .text.*ptr*13drop_in_place*7figures*13WantedFigures* .text.*ptr*13drop_in_place*7history*6Record*
    .text.*ptr*13drop_in_place*7insight*7Insight* .text.*ptr*13drop_in_place*7journal*4Scan* .text.*ptr*13drop_in_place*7metered*11MeteredFile* .text.*ptr*13drop_in_place*7mkeymap*7MKeyMap*
    .text.*ptr*13drop_in_place*7offsets*7Offsets* .text.*ptr*13drop_in_place*7options*15ExchangeOptions* .text.*ptr*13drop_in_place*7outlook*6Growth* .text.*ptr*13drop_in_place*7outlook*7Outlook*
    .text.*ptr*13drop_in_place*7overlay*7Overlay* .text.*ptr*13drop_in_place*7pattern*7Pattern* .text.*ptr*13drop_in_place*7process*6Output* .text.*ptr*13drop_in_place*7process*7Command*
    .text.*ptr*13drop_in_place*7reading*7Reading* .text.*ptr*13drop_in_place*7rebuild*9Catalogue* .text.*ptr*13drop_in_place*7receipt*6Losses* .text.*ptr*13drop_in_place*7records*13SessionRecord*
    .text.*ptr*13drop_in_place*7repeats*7Repeats* .text.*ptr*13drop_in_place*7replies*11OwedReplies* .text.*ptr*13drop_in_place*7replies*5Reply* .text.*ptr*13drop_in_place*7reports*7Watched*
    .text.*ptr*13drop_in_place*7reserve*7Account* .text.*ptr*13drop_in_place*7rewrite*5Claim* .text.*ptr*13drop_in_place*7routing*7Routing* .text.*ptr*13drop_in_place*7runtime*5Timer*
    .text.*ptr*13drop_in_place*7service*7Account* .text.*ptr*13drop_in_place*7service*7Service* .text.*ptr*13drop_in_place*7staging*10StagingLog* .text.*ptr*13drop_in_place*7staging*9LogChange*
    .text.*ptr*13drop_in_place*7tagging*7Tagging* .text.*ptr*13drop_in_place*7uplinks*11BacklogStep* .text.*ptr*13drop_in_place*7uplinks*15discard_problem*
    .text.*ptr*13drop_in_place*7uplinks*15uplink_problems* .text.*ptr*13drop_in_place*8Discards*15discard_problem* .text.*ptr*13drop_in_place*8Discards*5calls* .text.*ptr*13drop_in_place*8LRUCache*3Arc*
    .text.*ptr*13drop_in_place*8Reloader*11follow_zone* .text.*ptr*13drop_in_place*8Reloader*18renew_certificates* .text.*ptr*13drop_in_place*8SeriesId*11SeriesState*
    .text.*ptr*13drop_in_place*8captions*14DeclaredSensor* .text.*ptr*13drop_in_place*8captions*15DeclaredCaption* .text.*ptr*13drop_in_place*8captions*19DeclaredCalibration*
    .text.*ptr*13drop_in_place*8captions*19DeclaredMeterChange* .text.*ptr*13drop_in_place*8captions*6Ranked* .text.*ptr*13drop_in_place*8database*10SeriesFile*
    .text.*ptr*13drop_in_place*8database*6Damage* .text.*ptr*13drop_in_place*8dispatch*15SenderDropGuard* .text.*ptr*13drop_in_place*8document*11TableHeader*
    .text.*ptr*13drop_in_place*8downlink*12CommandTopic* .text.*ptr*13drop_in_place*8downlink*12DeviceAnswer* .text.*ptr*13drop_in_place*8downlink*8Downlink*
    .text.*ptr*13drop_in_place*8endpoint*16ProtocolEndpoint* .text.*ptr*13drop_in_place*8endpoint*4Peer* .text.*ptr*13drop_in_place*8envelope*10Properties* .text.*ptr*13drop_in_place*8envelope*6Header*
    .text.*ptr*13drop_in_place*8exchange*6Routes* .text.*ptr*13drop_in_place*8exchange*8Exchange* .text.*ptr*13drop_in_place*8exchange*9Exchanges* .text.*ptr*13drop_in_place*8findings*12KeyLocations*
    .text.*ptr*13drop_in_place*8findings*8Findings* .text.*ptr*13drop_in_place*8incoming*8Incoming* .text.*ptr*13drop_in_place*8patterns*4Step* .text.*ptr*13drop_in_place*8profiles*7Profile*
    .text.*ptr*13drop_in_place*8recovery*9Recovered* .text.*ptr*13drop_in_place*8registry*11SeriesState* .text.*ptr*13drop_in_place*8restarts*8Restarts* .text.*ptr*13drop_in_place*8retained*8Retained*
    .text.*ptr*13drop_in_place*8settings*14LoadedSettings* .text.*ptr*13drop_in_place*8template*8Template* .text.*ptr*13drop_in_place*8timezone*8TimeZone*
    .text.*ptr*13drop_in_place*8topology*16DeclaredTopology* .text.*ptr*13drop_in_place*8topology*7Binding* .text.*ptr*13drop_in_place*8topology*8Exchange* .text.*ptr*13drop_in_place*8topology*8Topology*
    .text.*ptr*13drop_in_place*8version5*8Version5* .text.*ptr*13drop_in_place*8withheld*8Withheld* .text.*ptr*13drop_in_place*9HostWatch*7refresh* .text.*ptr*13drop_in_place*9Listeners*14bind_replacing*
    .text.*ptr*13drop_in_place*9Listeners*8bind_all* .text.*ptr*13drop_in_place*9Semaphore*13acquire_owned* .text.*ptr*13drop_in_place*9admission*3Ban* .text.*ptr*13drop_in_place*9any_value*8AnyValue*
    .text.*ptr*13drop_in_place*9arg_group*8ArgGroup* .text.*ptr*13drop_in_place*9collector*9Collector* .text.*ptr*13drop_in_place*9condition*9Condition* .text.*ptr*13drop_in_place*9deferrals*8Deferred*
    .text.*ptr*13drop_in_place*9diagnosis*9Diagnosis* .text.*ptr*13drop_in_place*9fast_hash*12FastHasher64* .text.*ptr*13drop_in_place*9field_ref*8FieldRef* .text.*ptr*13drop_in_place*9forwarded*7Undated*
    .text.*ptr*13drop_in_place*9into_iter*8IntoIter* .text.*ptr*13drop_in_place*9lifecycle*6Packet* .text.*ptr*13drop_in_place*9listeners*6Served* .text.*ptr*13drop_in_place*9listeners*7Binding*
    .text.*ptr*13drop_in_place*9listeners*7Waiting* .text.*ptr*13drop_in_place*9listeners*8Listener* .text.*ptr*13drop_in_place*9listeners*8TlsFiles* .text.*ptr*13drop_in_place*9listeners*9BindError*
    .text.*ptr*13drop_in_place*9overrides*9KeyTraits* .text.*ptr*13drop_in_place*9passwords*5Check* .text.*ptr*13drop_in_place*9receivers*8Receiver* .text.*ptr*13drop_in_place*9receivers*9Receivers*
    .text.*ptr*13drop_in_place*9setpoints*13DeviceMessage* .text.*ptr*13drop_in_place*9setpoints*8Setpoint* .text.*ptr*13drop_in_place*9transport*7Confirm*
    .text.*ptr*13drop_in_place*9transport*9Transport* .text.*ptr*13drop_in_place*9watchlist*9Watchlist* .text.*queues*5check* .text.*raw*15try_read_output* .text.*raw*17drop_abort_handle*
    .text.*raw*21drop_join_handle_slow* .text.*raw*4poll*5local*6Shared* .text.*raw*8schedule*5local*6Shared* .text.*rc*32rc_inner_layout_for_value_layout* .text.*read*5inner*
    .text.*read_to_string*5inner* .text.*reader*6finish* .text.*reads*8warnings* .text.*receivers*14stored_filters* .text.*reconfigure*9configure* .text.*record*12put_optional* .text.*record*9put_stamp*
    .text.*recovery*14recover_window* .text.*recovery*15read_watermarks* .text.*recovery*15recover_backlog* .text.*recovery*4open* .text.*redb_page*11pages_below* .text.*redb_page*11table_lists*
    .text.*redb_page*15read_first_page* .text.*redb_page*9read_node* .text.*reference*17harmless_settings* .text.*rehearsal*11remove_copy* .text.*relation*10is_related* .text.*relation*6covers*
    .text.*reported_devices*12keep_current* .text.*repr_bitpacked*11decode_repr* .text.*reserve*21do_reserve_and_handle* .text.*restore*12restore_mark* .text.*role*13parse_headers*
    .text.*rows*10put_record* .text.*rule*8identity* .text.*runtime*builder*Builder*5build* .text.*screen*6SCREEN* .text.*screen*7measure* .text.*screen*9EXPLAINED* .text.*service*15credential_name*
    .text.*settings*13needs_restart* .text.*settings*17load_certificates* .text.*settings*17unexpanded_labels* .text.*sha256*11compress256* .text.*signal*11make_future* .text.*sites*5check*
    .text.*sleep*11sleep_until* .text.*sleep*5sleep* .text.*slice*20copy_from_slice_impl* .text.*socket_path*9is_socket* .text.*sort*14sorted_indexes* .text.*sort*7permute* .text.*spawn*11spawn_local*
    .text.*spawnhook*15run_spawn_hooks* .text.*spelling*7nearest* .text.*start*5start* .text.*status*13rule_statuses* .text.*statvfs*9call_once* .text.*stdio*5stdin* .text.*stdio*6stdout*
    .text.*str*10split_once* .text.*str*11starts_with* .text.*str*12strip_prefix* .text.*str*12strip_suffix* .text.*str*12to_lowercase* .text.*str*12to_uppercase* .text.*str*12trim_matches*
    .text.*str*15split_inclusive* .text.*str*15strip_suffix_of* .text.*str*17join_generic_copy*6string*6String* .text.*str*2eq* .text.*str*3get*5range*5Range* .text.*str*5lines* .text.*str*5parse*
    .text.*str*5split* .text.*str*7pattern*7Pattern*15is_contained_in* .text.*str*7replace* .text.*str*7replace*6string*6String* .text.*str*8contains* .text.*str*8split_at*
    .text.*string*15basic_unescaped* .text.*string*19decode_basic_string* .text.*support*12thread_rng_n* .text.*swap_nonoverlapping_bytes*26swap_nonoverlapping_chunks*
    .text.*sync*32arcinner_layout_for_value_layout* .text.*sync*mpmc*Sender*4send* .text.*synced*4sync* .text.*synced*9sync_name* .text.*table*7entries* .text.*template*7is_name*
    .text.*text*16replace_controls* .text.*text*7of_file* .text.*text*9shortened* .text.*time_sync*10ask_kernel* .text.*time_sync*9is_marked* .text.*timeout*10poll_delay* .text.*tls_name*5check*
    .text.*toml_parser*parser*document*5value* .text.*topic*13subscriptions* .text.*topics*10feeds_rule* .text.*topics*14relayed_topics* .text.*topics*16has_payload_tags*
    .text.*topics*18takes_payload_tags* .text.*topology*14check_topology* .text.*topology*14show_arguments* .text.*topology*7declare* .text.*transfer_hold*17unfinished_unpack*
    .text.*transfer_hold*6reason* .text.*trial*11hexadecimal* .text.*trial_files*10staging_of* .text.*trial_files*9main_file* .text.*units*10show_bytes* .text.*units*13show_duration*
    .text.*unix*12canonicalize* .text.*unix*17decode_error_kind* .text.*unix*6getenv* .text.*unix*6signal* .text.*unix*8absolute* .text.*unix*8readlink* .text.*unstored*11own_filters*
    .text.*unstored*13taken_filters* .text.*unstored*9filter_of* .text.*utils*14sys_fill_exact* .text.*validations*15next_code_point* .text.*validations*23next_code_point_reverse*
    .text.*validator*23gather_direct_conflicts* .text.*value*5value* .text.*value*9on_scalar* .text.*vdso_wrappers*25clock_gettime_via_syscall* .text.*waker*11wake_by_ref* .text.*warnings*13site_warnings*
    .text.*warnings*15futile_bindings* .text.*watch*11status_line* .text.*watch*13feed_watchdog* .text.*watch*18run_periodic_tasks* .text.*webhook*5check* .text.*with*7CONTEXT* .text.*xsave*_xgetbv*
    .text.*xxh3*18hash128_large_avx2* .text.*xxh3*5mix32* .text.*zone*5named* .text.*zones*11of_variable* .text.*zones*11system_zone* .text.*zones*8variable*
  ) }
  .text.pass_on : { *(
    .text.*20eq_ignore_ascii_case* .text.*4drop*DropGuard*6Source*6Global* .text.*4sort*drift*11*6sample* .text.*5field*5Value*6record* .text.*9quicksort*quicksort*11*6sample* .text.*Audit*6record*
    .text.*BTreeMap*12subscription*16SubscribeOptions*6insert* .text.*BTreeMap*4time*4Mono*3get* .text.*BTreeMap*5Event*5Quota*5entry* .text.*BTreeMap*5range*3ops*5Bound*
    .text.*BTreeMap*6stalls*5Stall*3get* .text.*BTreeMap*6string*6String*6insert* .text.*BTreeMap*8activity*5Rates*3get* .text.*BTreeMap*8activity*5Track*6insert* .text.*Broker*13may_subscribe*
    .text.*Broker*15open_session_as* .text.*Broker*24put_memo_with_next_batch* .text.*Broker*6attach* .text.*Broker*7publish* .text.*Broker*9subscribe* .text.*Configured*9has_users*
    .text.*Connection*3put* .text.*Connection*4join* .text.*DeArray*4push* .text.*Ending*6charge* .text.*Endings*6insert* .text.*Endings*6remove* .text.*Endings*9shrink_to*
    .text.*Entry*5Event*5Quota*10or_default* .text.*Entry*8activity*5Track*10or_default* .text.*FixedState*8hash_one* .text.*FlattenCompat*4next* .text.*Gateway*10keep_input* .text.*Gateway*11note_joined*
    .text.*Gateway*12take_samples* .text.*IntoIter*13*5Level*10dying_next* .text.*IntoIter*13password_hash*12PasswordHash*10dying_next* .text.*LastMessage*17replace_publisher* .text.*List*4read*
    .text.*NodeRef*12new_internal* .text.*NodeRef*22find_upper_bound_index* .text.*NodeRef*5Track*14LeafOrInternal*14find_key_index* .text.*NodeRef*8Dropping*14LeafOrInternal*14find_key_index*
    .text.*OfflineDevices*2of* .text.*OfflineDevices*4note* .text.*OutputBuffer*7advance* .text.*Parts*10record_str* .text.*Parts*10record_u64* .text.*Presence*8is_birth* .text.*Queue*11owed_copies*
    .text.*Queue*12send_waiting* .text.*Queue*13offer_session* .text.*Queue*15count_in_flight* .text.*Queue*17is_next_held_back* .text.*Queue*17uncount_in_flight* .text.*Queue*6resend*
    .text.*Queue*9discharge* .text.*Queue*9redeliver* .text.*QueueContext*7deliver* .text.*Queues*10mark_ended* .text.*Rates*2of* .text.*RawVec*21service_subscriptions*14ServiceMessage*8grow_one*
    .text.*RawVec*5entry*5Entry*8grow_one* .text.*RawVec*5entry*8InFlight*8grow_one* .text.*RawVec*5sites*13ReportedAlarm*8grow_one* .text.*RawVec*7devalue*7DeValue*8grow_one*
    .text.*RawVec*7routing*5Match*8grow_one* .text.*RawVec*8activity*6Minute*8grow_one* .text.*RawVec*9transport*7Confirm*8grow_one* .text.*Rc*18allocate_for_slice* .text.*RecursionGuard*10array_open*
    .text.*RecursionGuard*11array_close* .text.*Route*4KEYS*7Written*9call_once* .text.*RuleService*11note_joined* .text.*SeenTopics*19note_with_more_room* .text.*Sender*8try_send*
    .text.*Session*14find_free_tags* .text.*SessionContext*12index_filter* .text.*SessionContext*12open_session* .text.*SessionContext*12replay_slice* .text.*SessionContext*13charge_filter*
    .text.*SessionContext*13expire_if_due* .text.*SessionContext*15continue_ending* .text.*SessionContext*20forget_paused_replay* .text.*SessionContext*3end* .text.*SessionContext*6assign*
    .text.*SessionContext*6detach* .text.*Shares*10sources_of* .text.*Shares*2of* .text.*SkipWhile*3nth* .text.*State*12finish_value* .text.*String*9from_iter*3str*5Chars*
    .text.*Take*8iterator*8Iterator*4next* .text.*Text*6Filter*4Form*4read* .text.*TopicFilter*6shared* .text.*ValidateWhitespace*10array_open* .text.*ValidateWhitespace*11array_close*
    .text.*Vec*10array_open* .text.*Vec*11array_close* .text.*VecDeque*5entry*5Entry*4grow* .text.*VecDeque*5entry*8InFlight*4grow* .text.*VecDeque*5event*5Event*4grow*
    .text.*VecDeque*6topics*13TrafficPeriod*4grow* .text.*VecDeque*7replies*5Reply*4grow* .text.*VecDeque*7reserve* .text.*VecDeque*8activity*6Minute*4grow* .text.*View*13uplink_status*
    .text.*View*14traffic_totals* .text.*Written*4item* .text.*activity*6record* .text.*array*8on_array* .text.*document*13on_array_open* .text.*events*6record* .text.*map*entry*Entry*10or_default*
    .text.*mqtt*connection*Connection*6handle* .text.*mqtt*connection*Connection*7deliver* .text.*node*12slice_remove*5boxed*3Box* .text.*node*12slice_remove*8activity*5Track*
    .text.*overview*10difference* .text.*overview*6record* .text.*overview*9increases* .text.*presence*18has_no_measurement* .text.*progress*18waits_for_consumer* .text.*ptr*13drop_in_place*5entry*5Entry*
    .text.*ptr*13drop_in_place*6topics*13TrafficPeriod* .text.*ptr*13drop_in_place*7insight*7Samples* .text.*ptr*13drop_in_place*7message*7Message* .text.*ptr*13drop_in_place*8activity*14TrafficHistory*
    .text.*publish*11encode_head* .text.*relation*17literal_beginning* .text.*senders*11client_hash* .text.*senders*9client_on* .text.*smallsort*12sort4_stable*11*6sample*
    .text.*stable*14driftsort_main*3vec*3Vec* .text.*suback*8put_head* .text.*subscribe*5entry*
  ) }
  .text.broker_store_and_forward : { *(
    .text.*13*11*15compact_sort_by* .text.*13*15compact_sort_by*6alarms* .text.*15compact_sort_by*3cmp*3Ord* .text.*15is_contained_in* .text.*16is_read_vectored* .text.*20write_to_zmij_buffer*
    .text.*3sum* .text.*4core*3fmt*String*5Debug* .text.*4drop*DropGuard*10*6Global* .text.*4drop*DropGuard*6Output*6Global* .text.*4drop*DropGuard*6Parcel*6Global* .text.*4hash*3map*9FnvHasher*
    .text.*4itoa*8Unsigned*3fmt* .text.*4sort*drift*10*7deletes* .text.*4sort*drift*10*8IntoIter* .text.*4sort*drift*10PartialOrd*2lt* .text.*4sort*drift*13gatewayd_base*14sorted_indexes*
    .text.*4sort*drift*6Change*5merge* .text.*6method*8Argument*4read* .text.*6traits*7FromStr*8from_str* .text.*7flatten*fold*3map*4Keys* .text.*7flatten*fold*6Topics*4Keys*
    .text.*7flatten*try_fold*11*10* .text.*7flatten*try_fold*14BacklogContext*5forms* .text.*7flatten*try_fold*5Queue*18settled_below_mark* .text.*7flatten*try_fold*5check*2of*
    .text.*7flatten*try_fold*6checks*8warnings* .text.*7flatten*try_fold*8IntoIter*8find_map* .text.*7matches* .text.*8split_at* .text.*9quicksort*quicksort*10PartialOrd*2lt*
    .text.*9quicksort*quicksort*13gatewayd_base*14sorted_indexes* .text.*9quicksort*quicksort*6Change*4dues* .text.*9quicksort*quicksort*6record*7deletes* .text.*9serialize*3vec*3Vec*
    .text.*Activity*5track* .text.*Address*17equal_same_length* .text.*Advice*8for_step* .text.*Alarm*7to_json* .text.*Alarm*9serialize* .text.*AlarmMessage*7to_json* .text.*AlarmState*6as_str*
    .text.*AlarmState*9serialize* .text.*Alarms*12begin_review* .text.*Alarms*16review_forgotten* .text.*Alarms*4tell* .text.*Alarms*6change* .text.*Alarms*6update* .text.*Alarms*8document*
    .text.*Amqp091Link*11count_reply* .text.*Amqp091Link*4open* .text.*Amqp10Link*8diagnose* .text.*AnswerBody*10poll_frame* .text.*Arc*11from_box_in* .text.*Arc*18allocate_for_slice*
    .text.*Arc*19allocate_for_layout* .text.*Arc*4tail*7Pending*9drop_slow* .text.*Arc*5entry*5Entry*9drop_slow* .text.*Arc*5query*10QueryError*9drop_slow* .text.*Arc*5terms*6Ending*9drop_slow*
    .text.*Arc*5terms*6Limits*9drop_slow* .text.*Arrival*5taken* .text.*ArrivalSet*3add* .text.*Authority*12checked_host* .text.*Authority*4port* .text.*Authority*5split*
    .text.*BTreeMap*10loss_spans*9LossSpans*6insert* .text.*BTreeMap*11BindingName*13BindingOrigin*3get* .text.*BTreeMap*11ChunkNumber*11BatchNumber*6insert* .text.*BTreeMap*12remove_entry*
    .text.*BTreeMap*15gatewayd_uplink*5Entry*3get* .text.*BTreeMap*3vec*3Vec*6insert* .text.*BTreeMap*3vec*3Vec*6remove* .text.*BTreeMap*4Dial*6Ending*6insert* .text.*BTreeMap*4dial*12DialSettings*3get*
    .text.*BTreeMap*4dial*12DialSettings*6insert* .text.*BTreeMap*4link*4Step*5entry* .text.*BTreeMap*4sync*3Arc*6insert* .text.*BTreeMap*4time*8Duration*6insert* .text.*BTreeMap*5boxed*3Box*6remove*
    .text.*BTreeMap*5value*5Value*5entry* .text.*BTreeMap*5value*5Value*6insert* .text.*BTreeMap*6limits*6Record*6insert* .text.*BTreeMap*6origin*6Origin*3get* .text.*BTreeMap*6pauses*5Pause*3get*
    .text.*BTreeMap*6reader*6Reader*6insert* .text.*BTreeMap*6stream*8ReaderId*6insert* .text.*BTreeMap*7channel*7Channel*6insert* .text.*BTreeMap*7channel*7Channel*6remove*
    .text.*BTreeMap*7routing*11BindingEnds*6insert* .text.*BTreeMap*7summary*5Chunk*6insert* .text.*BTreeMap*9field_ref*8FieldRef*6insert* .text.*BTreeSet*9from_iter* .text.*Backlog*13open_verified*
    .text.*Backlog*13take_into_use* .text.*Backlog*16commit_with_room* .text.*Backlog*4grow* .text.*Backlog*6commit* .text.*Backlog*6insert* .text.*Backlog*8is_sound* .text.*Backlog*8lengthen*
    .text.*Backlog*8try_open* .text.*Backlog*9create_as* .text.*Backlog*9make_open* .text.*BacklogContext*10adopt_rows* .text.*BacklogContext*12begun_chunks* .text.*BacklogContext*12request_rows*
    .text.*BacklogContext*14chains_holding* .text.*BacklogContext*14survey_surplus* .text.*BacklogContext*18drop_oldest_chunks* .text.*BacklogContext*6chains*
    .text.*BalancingContext*25merge_tracking_child_edge* .text.*BalancingContext*5bytes*5Bytes*16bulk_steal_right* .text.*BalancingContext*7changes*7Mention*16bulk_steal_right*
    .text.*BalancingContext*7overlay*11BatchPieces*16bulk_steal_right* .text.*BalancingContext*7set_val*9SetValZST*15bulk_steal_left* .text.*BalancingContext*7set_val*9SetValZST*16bulk_steal_right*
    .text.*BalancingContext*8do_merge*3Mut*14LeafOrInternal* .text.*BasicProperties*6decode* .text.*Batch*2of* .text.*Batch*4item* .text.*Block*9wait_next* .text.*Bookmark*2of* .text.*Bookmark*3put*
    .text.*Bounds*3put* .text.*Box*17equal_same_length* .text.*BranchBuilder*10into_parts* .text.*BranchBuilder*10push_child* .text.*BranchBuilder*11build_split* .text.*BranchBuilder*3new*
    .text.*BranchBuilder*8push_all* .text.*BranchBuilder*8push_key* .text.*BranchMutator*3new* .text.*BridgeTopic*17equal_same_length* .text.*Broker*10plan_spool* .text.*Broker*11spend_flash*
    .text.*Broker*11topics_from* .text.*Broker*12binding_name* .text.*Broker*13passed_bypass* .text.*Broker*13set_diversion* .text.*Broker*13widest_bounds* .text.*Broker*14end_connection*
    .text.*Broker*14holds_too_much* .text.*Broker*14offer_services* .text.*Broker*14serials_of_run* .text.*Broker*14set_spool_memo* .text.*Broker*14spool_receipts* .text.*Broker*15backlog_changed*
    .text.*Broker*15release_publish* .text.*Broker*15settle_readings* .text.*Broker*16poll_awaits_rows* .text.*Broker*17publish_once_from* .text.*Broker*17publish_uncounted*
    .text.*Broker*19assign_spool_bounds* .text.*Broker*21set_backfill_coverage* .text.*Broker*26is_backlog_limited_by_disk* .text.*Broker*4bind* .text.*Broker*6get_as* .text.*Broker*6retain*
    .text.*Broker*8in_named* .text.*Broker*8unretain* .text.*Broker*9save_time* .text.*Btree*11last_helper* .text.*BtreeBitmap*6resize* .text.*BtreeMut*6remove* .text.*BuddyAllocator*6resize*
    .text.*Buffer*13format_finite* .text.*Bytes*4from* .text.*Bytes*5slice* .text.*Bytes*9slice_ref* .text.*BytesMut*6freeze* .text.*BytesMut*8split_to* .text.*Caller*13is_restricted*
    .text.*Caller*7default* .text.*Calls*14drop_sent_once* .text.*Capacity*2of* .text.*Captions*2of* .text.*Chain*8try_fold*11open_alarms*16send_open_alarms*
    .text.*Chain*8try_fold*12control_flow*11ControlFlow* .text.*Chain*8try_fold*6missed*14backfill_notes* .text.*Chain*8try_fold*9selection*11coverage_of* .text.*Change*10add_packed*
    .text.*Change*10keep_bytes* .text.*Change*11keep_bounds* .text.*Change*12remove_chunk* .text.*Change*14remove_surplus* .text.*Change*16collection_bytes* .text.*Change*18take_chunks_before*
    .text.*Change*4pack* .text.*Change*5index* .text.*Change*5merge* .text.*Change*6extent* .text.*Change*7give_up* .text.*Change*8span_max* .text.*Change*9marks_mut* .text.*Change*9state_mut*
    .text.*Changes*16has_settled_rows* .text.*Channel*10settle_all* .text.*Channel*12handle_queue* .text.*Channel*13queue_for_use* .text.*Channel*14handle_settled* .text.*Channel*21handle_confirm_select*
    .text.*Channel*5close* .text.*Channel*5route* .text.*Channel*6finish* .text.*Channel*6handle* .text.*Channel*7confirm* .text.*Channel*7options* .text.*Channel*8declared*
    .text.*CharSearcher*11next_reject* .text.*CharSearcher*15next_match_back* .text.*Check*12has_any_tags* .text.*Check*9made_tags* .text.*Chunk*12count_memory* .text.*Chunk*7of_rows*
    .text.*Chunk*7rows_in* .text.*Chunk*7summary* .text.*Chunk*9of_needed* .text.*ChunkRef*15partition_point* .text.*CloseReason*3fmt* .text.*Cold*12insert_chunk* .text.*Cold*5begun*
    .text.*Collection*9serialize* .text.*Column*10of_numbers* .text.*Column*3put* .text.*Column*4read* .text.*Column*5write* .text.*CompactFormatter*10end_object* .text.*CompactFormatter*10write_null*
    .text.*CompactFormatter*16begin_object_key* .text.*CompactFormatter*18begin_object_value* .text.*Completeness*9serialize* .text.*Compound*10serde_core*12SerializeMap*15serialize_entry*
    .text.*Compound*13serialize_key* .text.*Compound*15serialize_entry*11collections*10Collection* .text.*Compound*15serialize_entry*5rules*10RuleStatus* .text.*Compound*15serialize_entry*5rules*6Alarms*
    .text.*Compound*15serialize_entry*5trial*19ConfigurationStatus* .text.*Compound*15serialize_entry*5value*5Value* .text.*Compound*15serialize_entry*6option*6Option*
    .text.*Compound*15serialize_entry*6states*10AlarmState* .text.*Compound*15serialize_entry*6status*11Certificate* .text.*Compound*15serialize_entry*6status*11Connections*
    .text.*Compound*15serialize_entry*6status*4Lost* .text.*Compound*15serialize_entry*6status*5Drops* .text.*Compound*15serialize_entry*6status*5Flash* .text.*Compound*15serialize_entry*6status*6Remedy*
    .text.*Compound*15serialize_entry*6status*7Problem* .text.*Compound*15serialize_entry*6status*7Traffic* .text.*Compound*15serialize_entry*6status*8Incident*
    .text.*Compound*15serialize_entry*6status*8Readings* .text.*Compound*15serialize_entry*6status*8Retained* .text.*Compound*15serialize_entry*6status*8Sessions*
    .text.*Compound*15serialize_entry*6status*8Topology* .text.*Compound*15serialize_entry*6status*9QueueFill* .text.*Compound*15serialize_entry*6string*6String*
    .text.*Compound*15serialize_entry*7uplinks*10MissedSpan* .text.*Compound*15serialize_entry*7uplinks*11MissingSpan* .text.*Compound*15serialize_entry*7uplinks*11SpoolIntake*
    .text.*Compound*15serialize_entry*7uplinks*12Completeness* .text.*Compound*15serialize_entry*7uplinks*12UplinkStatus* .text.*Compound*3end* .text.*Condition*12judge_values* .text.*Condition*5clone*
    .text.*Condition*5limit* .text.*Condition*5parse* .text.*Condition*6limits* .text.*Condition*9localised* .text.*ConfigurationStatus*9serialize* .text.*Confirmations*4save* .text.*Conn*10write_head*
    .text.*Conn*13force_io_read* .text.*Connection*15release_replies* .text.*Connection*3end* .text.*Connection*4sent* .text.*Connection*5leave* .text.*Connection*9send_tune*
    .text.*ConnectionSource*5actor* .text.*ConnectionString*2of* .text.*ConnectionString*3get* .text.*Connector*10disconnect* .text.*Connector*14next_url_index* .text.*Connector*5close*
    .text.*Context*7publish* .text.*Core*12with_gateway*10*6report* .text.*Counters*13count_message* .text.*Cursor*10drop_batch* .text.*Cursor*11take_before* .text.*Cursor*15chunks_vectored*
    .text.*Cursor*5chunk* .text.*Cursor*9remaining* .text.*CursorMut*16flush_insert_run* .text.*CursorMut*19remove_next_discard* .text.*CursorMut*21step_to_adjacent_leaf* .text.*CursorMut*6finish*
    .text.*CursorMut*9peek_next* .text.*DeValue*5parse* .text.*Decimals*10as_written* .text.*Declare*5write* .text.*DeclareOk*5write* .text.*Deserializer*11parse_ident* .text.*Deserializer*12parse_number*
    .text.*Deserializer*13parse_integer* .text.*Deserializer*14f64_from_parts* .text.*Deserializer*15deserialize_any*11deserialize*12ValueVisitor* .text.*Deserializer*15deserialize_map*6string*6String*
    .text.*Deserializer*15deserialize_seq*6string*6String* .text.*Deserializer*16deserialize_bool* .text.*Deserializer*16parse_whitespace* .text.*Deserializer*18parse_object_colon*
    .text.*Deserializer*3end* .text.*Deserializer*7end_map* .text.*Deserializer*7end_seq* .text.*DialSettings*5clone* .text.*DiskRoom*19surplus_limit_bytes* .text.*Drain*4next* .text.*EncodedBuf*7advance*
    .text.*Encoder*12set_template* .text.*Encoder*14encode_and_end* .text.*End*3fmt* .text.*Entry*15times_by_number* .text.*Entry*4link*4Step*10or_default* .text.*Entry*5clone*
    .text.*Entry*6string*6String*10or_default* .text.*Entry*7include* .text.*Entry*8registry*6Totals*10or_default* .text.*Enumerate*4next* .text.*Error*4core*3fmt*7Display*
    .text.*Escalation*13take_diverted* .text.*Exchange*12remove_route* .text.*Exchanges*4bind* .text.*Exchanges*4find* .text.*Exchanges*7binding* .text.*Extensions*3get* .text.*Extensions*6remove*
    .text.*Extent*3put* .text.*ExtractIf*4drop* .text.*Failure*3new* .text.*FarEnd*2of* .text.*FarEndForm*4read* .text.*FieldRef*2eq* .text.*FieldRef*3fmt* .text.*FieldRef*5clone* .text.*FieldRef*5parse*
    .text.*FieldRef*5value* .text.*FieldRef*9to_string* .text.*FieldTable*4find* .text.*FieldTable*4read* .text.*FieldTable*5check* .text.*FieldTableBuilder*4push* .text.*FieldValue*5write*
    .text.*FieldValue*7as_text* .text.*FileState*7gaps_of* .text.*Files*8apply_in* .text.*Filter*13leaves_all_of* .text.*Filter*5takes* .text.*FnvHasher*5write* .text.*FolderFile*14allocate_range*
    .text.*Followers*6follow* .text.*Fragments*12read_columns* .text.*Fragments*14needed_columns* .text.*Fragments*7of_form* .text.*Fragments*7payload* .text.*Fragments*7uniform*
    .text.*FromFn*8try_fold*12control_flow*11ControlFlow* .text.*Fuse*8try_fold* .text.*Gateway*11handle_kept* .text.*Gateway*13handle_frames* .text.*Gateway*14release_frames*
    .text.*Gateway*16follow_amqp_step* .text.*Gateway*19check_stalled_input* .text.*Gathering*15stage_lingering* .text.*Gauges*16are_reads_paused* .text.*GenericShunt*8iterator*8Iterator*4next*
    .text.*GetOk*5write* .text.*GuardedFile*14allocate_range* .text.*Handle*10*14remove_leaf_kv*6Global* .text.*Handle*14remove_leaf_kv*9remove_kv*6Global* .text.*Handle*8Internal*4Edge*10insert_fit*
    .text.*HashIndex*6insert* .text.*HashMap*11rustc_entry* .text.*HdrName*10from_bytes* .text.*HeaderMap*10try_append* .text.*HeaderMap*10value_iter* .text.*HeaderMap*15try_reserve_one*
    .text.*HeaderMap*3get* .text.*HeaderMap*6append* .text.*HeaderMap*6insert* .text.*HeaderMap*7get_all* .text.*HeaderMap*7reserve* .text.*HeaderName*10from_bytes* .text.*HeaderName*6as_str*
    .text.*Held*8shown_by* .text.*History*8age_next* .text.*Hours*17equal_same_length* .text.*HttpLink*11unsubscribe* .text.*HttpState*8reloader* .text.*InsertRun*8next_key*
    .text.*Inspector*13is_restricted* .text.*Interface*15has_connections* .text.*IntoIter*10escalation*8Followed*10dying_next* .text.*IntoIter*11disconnects*7Suspect*10dying_next*
    .text.*IntoIter*11unconfirmed*5Entry*10dying_next* .text.*IntoIter*15*8try_fold*5check* .text.*IntoIter*3acl*7RuleSet*10dying_next* .text.*IntoIter*3ids*7QueueId*10dying_next*
    .text.*IntoIter*5plant*12FieldCaption*10dying_next* .text.*IntoIter*5terms*6Limits*10dying_next* .text.*IntoIter*5value*5Value*10dying_next* .text.*IntoIter*6alarms*6Newest*10dying_next*
    .text.*IntoIter*6parcel*6Parcel*10dying_next* .text.*IntoIter*6pauses*5Pause*10dying_next* .text.*IntoIter*6region*8ChunkRef*10dying_next* .text.*IntoIter*7channel*7Channel*10dying_next*
    .text.*IntoIter*7offsets*7Offsets*10dying_next* .text.*IntoIter*8audience*5Entry*10dying_next* .text.*IntoIter*8try_fold*12control_flow*11ControlFlow* .text.*IpAddr*3fmt* .text.*IpAddr*8from_str*
    .text.*Iter*3nth* .text.*Iter*4fold*3sum*3Map* .text.*Iter*8Iterator*3any*13reads_payload* .text.*Iter*8try_fold*10*5forms* .text.*Iter*8try_fold*3new*7FlatMap* .text.*KeepPolicy*11fingerprint*
    .text.*KeepPolicy*8apply_to* .text.*KeyClassifier*9visit_str* .text.*KeyNames*2of* .text.*KeyNames*3has* .text.*KeyNames*5check* .text.*Keys*2of* .text.*Known*3put* .text.*Known*4note*
    .text.*KxGroup*4fips* .text.*Layout*5bytes* .text.*LeafAccessor*11value_range* .text.*LeafAccessor*15offset_of_value* .text.*LeafBuilder*11build_split* .text.*LeafBuilder*3new*
    .text.*LeafMutator*14remove_indices* .text.*LeafMutator*6remove* .text.*Ledger*15persisted_bytes* .text.*Ledger*8unretain* .text.*Limits*10cutoffs_by* .text.*Limits*10set_record*
    .text.*Limits*17configured_bounds* .text.*Limits*3new* .text.*Limits*6wanted* .text.*LineDelay*5reach* .text.*LineDelay*8answered* .text.*Links*4open* .text.*Load*9bounds_in*
    .text.*LocalKey*10*4with*6extend* .text.*Log*5apply* .text.*LossSpans*11to_backfill* .text.*LossSpans*15restart_account* .text.*LossSpans*3put* .text.*LossSpans*8checksum*
    .text.*Machine*11explain_lag* .text.*Machine*12brief_status* .text.*Machine*12completeness* .text.*Machine*12state_figure* .text.*Machine*13replay_advice* .text.*Machine*13report_advice*
    .text.*Machine*15lose_connection* .text.*Machine*16take_held_answer* .text.*Machine*18unproven_listening* .text.*Machine*20abort_if_unconfirmed* .text.*Machine*4fail* .text.*Machine*5close*
    .text.*Machine*6missed* .text.*Machine*6stages* .text.*Machine*6status* .text.*Machine*8discards* .text.*Map*12collect_tree* .text.*Map*13SeriesCaption*8title_or*4next*
    .text.*Map*4fold*14missing_fields*12MissingField* .text.*Map*4fold*7flatten*7FlatMap* .text.*Map*8try_fold*6status*13faulty_inputs* .text.*Map*8try_fold*8services*8problems*
    .text.*MapAccess*13next_key_seed* .text.*MapAccess*15next_value_seed* .text.*Merge*10drain_next* .text.*Merge*11turn_before* .text.*Merge*14charge_cursors* .text.*Merge*3new* .text.*Merge*6cursor*
    .text.*MeteredFile*14allocate_range* .text.*Method*10from_bytes* .text.*Method*2id* .text.*Method*6encode* .text.*MissingFields*3new* .text.*MissingFields*6search* .text.*MutateHelper*13delete_helper*
    .text.*MutateHelper*18build_branch_nodes* .text.*MutateHelper*20replace_branch_child* .text.*MutateHelper*23finalize_branch_builder* .text.*MutateHelper*24build_replacement_leaves*
    .text.*MutateHelper*25build_leaf_except_indexes* .text.*Mutes*2of* .text.*Mutes*4mark* .text.*Named*10set_policy* .text.*NamedContext*10plan_spool* .text.*NamedContext*11take_serial*
    .text.*NamedContext*12create_named* .text.*NamedContext*12insert_named* .text.*NamedContext*12room_to_bind* .text.*NamedContext*13unbind_within* .text.*NamedContext*14create_durable*
    .text.*NamedContext*15write_arguments* .text.*NamedContext*16mark_alarm_queue* .text.*NamedContext*16open_spool_queue* .text.*NamedContext*17configure_segment*
    .text.*NamedContext*18apply_spool_bounds* .text.*NamedContext*18write_spool_record* .text.*NamedContext*4bind* .text.*Node*10each_place* .text.*Node*5clone* .text.*Node*5judge*
    .text.*NodeRef*10Connection*14LeafOrInternal*16choose_parent_kv* .text.*NodeRef*10FieldWatch*14LeafOrInternal*14find_key_index* .text.*NodeRef*13*14LeafOrInternal*14find_key_index*
    .text.*NodeRef*13*14LeafOrInternal*16choose_parent_kv* .text.*NodeRef*14LeafOrInternal*31fix_node_and_affected_ancestors*6Global* .text.*NodeRef*20visit_nodes_in_order*
    .text.*NodeRef*3Arc*14LeafOrInternal*14find_key_index* .text.*NodeRef*5Entry*14LeafOrInternal*14find_key_index* .text.*NodeRef*5Value*14LeafOrInternal*14find_key_index*
    .text.*NodeRef*6Ending*14LeafOrInternal*14find_key_index* .text.*NodeRef*6Ending*14LeafOrInternal*16choose_parent_kv* .text.*NodeRef*6Option*14LeafOrInternal*14find_key_index*
    .text.*NodeRef*9Semaphore*14LeafOrInternal*16choose_parent_kv* .text.*NodeRef*9SetValZST*14LeafOrInternal*16choose_parent_kv* .text.*Number*9serialize* .text.*NumberSet*2of* .text.*Numbers*5scale*
    .text.*Numbers*9exception* .text.*Object*15raw_on_one_line* .text.*Object*3end* .text.*Object*3raw* .text.*Object*6member* .text.*Object*6string* .text.*Object*7default* .text.*Object*7integer*
    .text.*Observation*6sample* .text.*OccupiedEntry*2rc*2Rc*9remove_kv* .text.*OccupiedEntry*3Vec*7Binding*9remove_kv* .text.*OnceCell*8try_init*11*10*
    .text.*OnceCell*8try_init*11SeriesStore*12push_reading* .text.*OnceCell*8try_init*11StoredTimes*12fractions_ns* .text.*OnceCell*8try_init*11StoredTimes*5times*
    .text.*OnceCell*8try_init*5Chunk*12count_memory* .text.*Open*5write* .text.*Open*8next_key* .text.*OpenOk*5write* .text.*Operand*10each_place* .text.*Operand*5clone* .text.*Operation*2eq*
    .text.*Option*11deserialize*4read*9SliceRead* .text.*Option*11is_some_and* .text.*Option*5clone* .text.*Option*7or_else* .text.*Option*8and_then* .text.*OrEmpty*5apply* .text.*Origin*4hash*
    .text.*Origin*5bytes* .text.*Origin*7is_long* .text.*Outline*3add* .text.*Outline*8of_chunk* .text.*Outline*9add_chunk* .text.*OutputBuffer*10close_tail* .text.*OutputBuffer*13append_shared*
    .text.*OutputBuffer*13grow_if_small* .text.*OutputBuffer*6append* .text.*Overlay*6delete* .text.*OwnedEntryBuffer*16extend_from_leaf* .text.*OwnedEntryBuffer*22extend_from_leaf_range*
    .text.*OwnedEntryBuffer*9push_back* .text.*PageAllocator*16conditional_free* .text.*PageAllocator*4free* .text.*Parser*3all* .text.*Parser*3new* .text.*Parser*3not* .text.*Parser*4take*
    .text.*Parser*4test* .text.*Parser*5chain* .text.*Parser*5value* .text.*Parser*6factor* .text.*Parser*6finish* .text.*Parser*6joined* .text.*Parser*7operand* .text.*Parser*7product*
    .text.*ParserNumber*5visit* .text.*Part*12resolve_word* .text.*Part*7observe* .text.*Path*5clone* .text.*Path*5parse* .text.*Path*7find_in* .text.*PathAndQuery*11from_shared* .text.*PathTable*4find*
    .text.*Payload*2of* .text.*Periods*12counted_from* .text.*Periods*6follow* .text.*Plan*13find_expected* .text.*Plan*13with_captions* .text.*Plan*19collections_storing* .text.*Plan*9selection*
    .text.*Plan*9topic_for* .text.*Policy*15queue_policy_of* .text.*Pos*9from_elem* .text.*Position*4read* .text.*PositionCursor*6behind* .text.*Prediction*3put* .text.*Prediction*4best*
    .text.*Problem*15compact_sort_by* .text.*Problem*5clone* .text.*Projection*4bind* .text.*Properties*2eq* .text.*Properties*6decode* .text.*PropertyList*6number* .text.*Publisher*14symbolic_topic*
    .text.*Query*5takes* .text.*Queue*10movable_of* .text.*Queue*11owe_release* .text.*Queue*12is_accounted* .text.*Queue*13put_in_flight* .text.*Queue*13requeue_range* .text.*Queue*14find_unsettled*
    .text.*Queue*15readings_before* .text.*Queue*16names_keys_twice* .text.*Queue*18settled_below_mark* .text.*Queue*3end* .text.*Queue*6unload* .text.*Queue*7entries* .text.*Queue*9keep_step*
    .text.*Queue*9send_once* .text.*Queue*9unsettled* .text.*QueueArguments*4flag* .text.*QueueArguments*4text* .text.*QueueArguments*6number* .text.*Queues*15parked_messages*
    .text.*Queues*16is_parking_queue* .text.*Queues*6remove* .text.*Range*9serialize* .text.*RangeFrom*5index* .text.*RangeInclusive*14spec_try_rfold* .text.*RawTable*14insert_no_grow*
    .text.*RawVec*10settlement*9Unsettled*8grow_one* .text.*RawVec*10type_check*4Part*8grow_one* .text.*RawVec*10type_check*8FieldUse*8grow_one* .text.*RawVec*13series_thread*10StreamRead*8grow_one*
    .text.*RawVec*2rc*2Rc*8grow_one* .text.*RawVec*3cfg*13DefaultConfig*8grow_one* .text.*RawVec*3cmp*7Reverse*8grow_one* .text.*RawVec*4held*4Held*8grow_one* .text.*RawVec*4held*6Values*8grow_one*
    .text.*RawVec*4plan*5Claim*8grow_one* .text.*RawVec*4rule*4Rule*8grow_one* .text.*RawVec*4walk*4Open*8grow_one* .text.*RawVec*4walk*7TailRow*8grow_one* .text.*RawVec*5boxed*3Box*8grow_one*
    .text.*RawVec*5chunk*3Row*8grow_one* .text.*RawVec*5chunk*5Chunk*8grow_one* .text.*RawVec*5chunk*6Packed*8grow_one* .text.*RawVec*5frame*6Record*8grow_one* .text.*RawVec*5point*5Point*8grow_one*
    .text.*RawVec*5queue*10QueueIndex*8grow_one* .text.*RawVec*5rcgen*7SanType*8grow_one* .text.*RawVec*5terms*12UplinkOutput*8grow_one* .text.*RawVec*6Option*11PageRequest*8grow_one*
    .text.*RawVec*6chunks*11MovingChunk*8grow_one* .text.*RawVec*6chunks*14BacklogRequest*8grow_one* .text.*RawVec*6reader*6Reader*8grow_one* .text.*RawVec*6status*11TroubleKind*8grow_one*
    .text.*RawVec*6syntax*5Names*8grow_one* .text.*RawVec*6topics*5Topic*8grow_one* .text.*RawVec*6tracks*5Track*8grow_one* .text.*RawVec*7backlog*11StoredChunk*8grow_one*
    .text.*RawVec*7nonzero*7NonZero*8grow_one* .text.*RawVec*7reading*7Reading*8grow_one* .text.*RawVec*8exchange*6Target*8grow_one* .text.*RawVec*8progress*22UnacknowledgedDelivery*8grow_one*
    .text.*RawVec*8snapshot*6Member*8grow_one* .text.*RawVec*9condition*4Node*8grow_one* .text.*RawVec*9inventory*7Binding*8grow_one* .text.*RawVec*9receivers*8Receiver*8grow_one*
    .text.*RawVec*9unwritten*5Place*8grow_one* .text.*Rc*15compact_sort_by* .text.*ReadOnlyTable*5range* .text.*Reader*10is_relayed* .text.*Reader*11start_probe* .text.*Reader*12long_integer*
    .text.*Reader*4open* .text.*Reader*4save* .text.*Reader*5bytes* .text.*Reader*6string* .text.*Reader*7require* .text.*Reader*9integer32* .text.*Reason*3fmt* .text.*Reason*3new*
    .text.*Receiver*12disconnected* .text.*Receiver*12takes_all_of* .text.*Receiver*4poll* .text.*Receiver*9end_calls* .text.*Receivers*12reconfigured* .text.*Receivers*8scope_of*
    .text.*Record*12has_skips_on* .text.*RefCell*10borrow_mut* .text.*RefusedLogins*10end_pauses* .text.*RefusedLogins*12next_allowed* .text.*Registry*17has_room_for_name* .text.*Registry*3add*
    .text.*Registry*9set_state* .text.*Rejected*7explain* .text.*Repeats*13begin_reading* .text.*Reply*3put* .text.*Report*10is_written* .text.*Report*10refuse_set*
    .text.*Request*36parse_with_config_and_uninit_headers* .text.*Required*5apply* .text.*Rerouted*12compare_with* .text.*Retained*12has_room_for* .text.*Retained*13forget_expiry* .text.*Retained*3set*
    .text.*Retries*16release_rejected* .text.*Retries*24describe_deferred_topics* .text.*Retries*9give_back* .text.*RetryContext*15return_deferred* .text.*RetryContext*15return_to_spool*
    .text.*RetryPauses*3nth* .text.*Rev*4fold* .text.*Route*12tags_at_site* .text.*Route*2of* .text.*Rule*14notifying_like* .text.*Rule*3new* .text.*Rule*4KEYS*7Written*9call_once* .text.*Rule*4save*
    .text.*Rule*9configure* .text.*Rules*12reader_index* .text.*Rules*6alarms* .text.*Rules*6counts* .text.*Rules*9load_rule* .text.*Run*3put* .text.*SavedState*5write* .text.*SavedState*9serialize*
    .text.*Schedule*10note_heard* .text.*Scrub*12step_showing* .text.*Segment*17equal_same_length* .text.*Selection*3new* .text.*Selection*7matches* .text.*Sender*12disconnected* .text.*Sender*7release*
    .text.*Sender*7skipped* .text.*SentUnits*4note* .text.*SeqAccess*17next_element_seed*6string*6String* .text.*Serializer*11collect_map* .text.*Serializer*11collect_seq*
    .text.*Serializer*13serialize_map* .text.*SeriesBatch*10push_front* .text.*SeriesBatch*13into_requests* .text.*SeriesBatch*4push* .text.*SeriesCaption*10state_word* .text.*SeriesCaption*11point_group*
    .text.*SeriesCaption*11settings_of* .text.*SeriesCaption*12declared_key* .text.*SeriesCaption*12has_stand_in* .text.*SeriesCaption*14names_in_group* .text.*SeriesCaption*17limits_as_spelled*
    .text.*SeriesCaption*5field* .text.*SeriesCaption*7offsets* .text.*SeriesCaption*8title_or* .text.*SeriesCaption*9limits_of* .text.*SeriesServer*6handle* .text.*SeriesStore*10all_wanted*
    .text.*SeriesStore*10drop_empty* .text.*SeriesStore*10file_state* .text.*SeriesStore*10stream_end* .text.*SeriesStore*12rebuild_some* .text.*SeriesStore*13forget_stored*
    .text.*SeriesStore*13review_limits* .text.*SeriesStore*13snapshot_from* .text.*SeriesStore*16extent_with_tail* .text.*SeriesStore*17advance_retention* .text.*SeriesStore*21record_unknown_limits*
    .text.*SeriesStore*4page* .text.*SeriesStore*4tail* .text.*SeriesStore*5check* .text.*SeriesStore*6charge* .text.*SeriesStore*6forget* .text.*SeriesStore*9read_page* .text.*SeriesWorker*11read_stream*
    .text.*SeriesWorker*13report_damage* .text.*SeriesWorker*14store_readings* .text.*SeriesWorker*6report* .text.*Server*11can_chunked* .text.*Server*6encode* .text.*Server*8recv_msg*
    .text.*SessionContext*14unindex_filter* .text.*SessionContext*18release_identifier* .text.*SessionContext*18resume_share_moves* .text.*SessionContext*9take_over* .text.*Shared*9open_link*
    .text.*Shares*3put* .text.*ShortString*6as_str* .text.*Signature*6of_tag* .text.*SiteTopic*5parse* .text.*SliceRead*14skip_to_escape* .text.*SliceRead*4next* .text.*SliceRead*4peek*
    .text.*SliceRead*7discard* .text.*SliceRead*9parse_str* .text.*Source*17equal_same_length* .text.*Source*2eq* .text.*Sources*4stop* .text.*SpansBySpool*4edit* .text.*SplitInternal*9next_back*
    .text.*Staged*12newest_dated* .text.*StagingLog*11count_piece* .text.*StagingLog*12take_entries* .text.*StagingLog*5adopt* .text.*StagingLog*7end_run* .text.*Stamps*10push_parts*
    .text.*Stamps*13with_capacity* .text.*StandardHeader*10from_bytes* .text.*Start*5write* .text.*StartOk*5write* .text.*Step*4emit* .text.*Step*6admits* .text.*Step*6record* .text.*Step*9topic_for*
    .text.*Store*12apply_change* .text.*StoreWorker*14report_trouble* .text.*Stored*3put* .text.*StrRead*7discard* .text.*StrRead*9parse_str* .text.*Streaks*3end* .text.*Stream*18try_write_vectored*
    .text.*Streams*10note_queue* .text.*Streams*12ask_for_page* .text.*Streams*12request_page* .text.*Streams*16wait_for_records* .text.*Streams*6follow* .text.*Streams*9join_feed*
    .text.*Streams*9pass_page* .text.*String*10clone_from* .text.*String*10clone_into* .text.*String*14push_str_slice* .text.*String*6extend*6option*6Option* .text.*String*9from_utf8*
    .text.*Survey*14end_forgetting* .text.*Table*13forget_topics* .text.*Table*3get* .text.*Table*4find* .text.*Table*5place* .text.*Tables*6remove* .text.*Tables*7size_of* .text.*Tagging*8checksum*
    .text.*Tagging*8own_tags* .text.*Tagging*8route_of* .text.*Tail*3new* .text.*Tail*9shrink_to* .text.*Take*3nth* .text.*Taken*6gather* .text.*TcpInfo*12is_available* .text.*TcpStream*10local_addr*
    .text.*TcpStream*10poll_flush* .text.*TcpStream*10take_error* .text.*TcpStream*19poll_write_vectored* .text.*TcpStream*3tcp* .text.*Template*9put_level* .text.*Test*10each_place*
    .text.*Text*10mark_whole* .text.*Text*17hide_quoted_lines* .text.*Text*3new* .text.*Text*4rest* .text.*Text*9Condition*4Form*4read* .text.*Texts*2of* .text.*TopicIndex*5prune*
    .text.*TopicIndex*6remove* .text.*Topics*12intersection* .text.*Topics*2of* .text.*Topics*6filter* .text.*Transport*4send* .text.*Transport*8send_ack* .text.*Trials*6status* .text.*Tune*5write*
    .text.*Turn*16renew_wide_bytes* .text.*Turn*3end* .text.*Turn*4fill* .text.*Turn*7publish* .text.*Turn*8position* .text.*TypeCheck*10add_leaves* .text.*TypeCheck*10add_source*
    .text.*TypeCheck*13add_judgement* .text.*TypeCheck*14observe_values* .text.*TypeCheck*7inspect* .text.*TypeCheck*7observe* .text.*TypeCheck*8mismatch* .text.*UnixStream*9peer_cred*
    .text.*UnmatchedTopics*9complaint* .text.*UnpersistedState*5claim* .text.*Unrouted*7explain* .text.*Unstamped*10into_chunk* .text.*Unstamped*4read* .text.*Uplink*10can_replay*
    .text.*Uplink*11proxy_login* .text.*Uplink*11read_fields* .text.*Uplink*11used_levels* .text.*Uplink*12read_secrets* .text.*Uplink*13connects_like* .text.*Uplink*13parking_queue*
    .text.*Uplink*15envelope_values* .text.*Uplink*15inbound_filters* .text.*Uplink*15topic_templates* .text.*Uplink*16backfill_refusal* .text.*Uplink*16condition_fields*
    .text.*Uplink*19why_nothing_lingers* .text.*Uplink*21envelope_placeholders* .text.*Uplink*21expected_placeholders* .text.*Uplink*22has_templated_envelope* .text.*Uplink*23apply_connection_string*
    .text.*Uplink*23key_that_needs_payloads* .text.*Uplink*23needs_original_payloads* .text.*Uplink*24filters_without_backfill* .text.*Uplink*26key_that_leaves_out_writes* .text.*Uplink*2eq*
    .text.*Uplink*4KEYS*7Written*9call_once* .text.*Uplink*4core*5clone*5Clone* .text.*Uplink*4path* .text.*Uplink*5login* .text.*Uplink*6filled* .text.*Uplink*8envelope* .text.*Uplink*8notifies*
    .text.*Uplink*9shown_url* .text.*Uplink*9templates* .text.*Uplink*9transport* .text.*UplinkContext*6settle* .text.*UplinkState*3fmt* .text.*UplinkStatus*9serialize* .text.*Uplinks*15refused_reports*
    .text.*Uplinks*17configure_entries* .text.*Uplinks*24note_carried_collections* .text.*Uri*11from_shared* .text.*Url*12is_websocket* .text.*Url*14bracketed_host* .text.*Url*17equal_same_length*
    .text.*Url*18parse_after_scheme* .text.*Url*2eq* .text.*Url*3fmt* .text.*Url*5clone* .text.*Url*5parse* .text.*Url*5place* .text.*Url*7is_http* .text.*Url*7is_mqtt* .text.*Url*8is_azure*
    .text.*Url*9to_string* .text.*UrlForm*4read* .text.*UrlForm*4show* .text.*Usage*10is_crowded* .text.*VacantEntry*4held*8TakerSet*12insert_entry* .text.*VacantEntry*4time*4Mono*12insert_entry*
    .text.*VacantEntry*5value*5Value*12insert_entry* .text.*VacantEntry*6region*6Region*12insert_entry* .text.*VacantEntry*7offsets*5Marks*12insert_entry*
    .text.*VacantEntry*7offsets*7Offsets*12insert_entry* .text.*VacantEntry*8SeriesId*11SeriesState*12insert_entry* .text.*Value*4core*3fmt*7Display* .text.*Value*6number* .text.*Value*9serialize*
    .text.*ValueIter*4next* .text.*ValueVisitor*9visit_map* .text.*Values*11expand_with* .text.*Values*12expand_topic* .text.*Values*6expand* .text.*Vec*10*11open_alarms*9from_iter*
    .text.*Vec*11SeriesStore*11take_recent*9from_iter* .text.*Vec*11extend_with* .text.*Vec*14extend_trusted*4json*15put_on_one_line* .text.*Vec*15UnmatchedTopics*3new*9from_iter*
    .text.*Vec*5Range*5clone*5Clone* .text.*Vec*6Topics*6filter*9from_iter* .text.*Vec*6concat* .text.*Vec*6retain*13SecretDigests*4read* .text.*Vec*6retain*8required*16without_optional*
    .text.*Vec*7message*15message_subject*9from_iter* .text.*Vec*9into_iter*8IntoIter*9from_iter* .text.*Vec*9selection*11coverage_of*9from_iter* .text.*VecDeque*10settlement*9Unsettled*4grow*
    .text.*VecDeque*13spool_history*5Level*4grow* .text.*VecDeque*14spec_from_iter* .text.*VecDeque*3ids*11BatchNumber*4grow* .text.*VecDeque*4link*9LinkEvent*4grow* .text.*VecDeque*5bytes*5Bytes*4grow*
    .text.*VecDeque*5calls*7Waiting*4iter* .text.*VecDeque*5range*5Range*4grow* .text.*VecDeque*5steps*4Task*4grow* .text.*VecDeque*5terms*12UplinkOutput*4grow*
    .text.*VecDeque*6chunks*14BacklogRequest*4grow* .text.*VecDeque*6client*6Client*4grow* .text.*VecDeque*6client*6Client*9wrap_copy* .text.*VecDeque*6parcel*6Parcel*4iter*
    .text.*VecDeque*6recent*13RecentReading*4grow* .text.*VecDeque*6region*8ChunkRef*9wrap_copy* .text.*VecDeque*7session*9Releasing*4grow* .text.*VecDeque*7session*9Releasing*9wrap_copy*
    .text.*VecDeque*7staging*5Block*4grow* .text.*VecDeque*8truncate* .text.*VecDeque*9transport*7Confirm*4grow* .text.*Verdict*2of* .text.*View*21unacknowledged_losses* .text.*View*6status*
    .text.*View*8incident* .text.*View*8problems* .text.*View*9incidents* .text.*Walk*12peek_or_pass* .text.*Walk*3new* .text.*Walk*4skip* .text.*Walk*7advance* .text.*Walk*7restart*
    .text.*Walk*8add_gaps* .text.*Walk*8position* .text.*Walk*8unopened* .text.*Watch*13empty_message* .text.*Watch*13full_document* .text.*Watch*20awaits_implied_alarm* .text.*Watch*4band*
    .text.*Watch*6sensor* .text.*Watch*7message* .text.*Watch*8document* .text.*Watch*9alarm_mut* .text.*WeeklyHours*3new* .text.*Window*11stage_first* .text.*Window*14stage_gathered*
    .text.*Window*9unspooled* .text.*Wording*10is_implied* .text.*Wording*13crossed_limit* .text.*Wording*2of* .text.*Wording*4word* .text.*Wording*5label* .text.*Wording*5words* .text.*Wording*6breach*
    .text.*Wording*6limits* .text.*Wording*6listed* .text.*Wording*8own_text* .text.*Wording*8sentence* .text.*Wording*9statement* .text.*Wording*9with_unit* .text.*WriteBuf*15chunks_vectored*
    .text.*WriteBuf*6buffer* .text.*WriteBuf*7advance* .text.*Writer*2of* .text.*Written*7private* .text.*WrongTypes*3new* .text.*WrongTypes*7inspect* .text.*Zip*8iterator*8Iterator*4next*
    .text.*access*12bearer_token* .text.*advice*16advice_by_reason* .text.*advice*17amqp_login_advice* .text.*alarms*10plan_queue* .text.*amqp091*4send* .text.*amqp091*connection*Connection*6handle*
    .text.*annotations*9put_texts* .text.*api*6answer* .text.*api*6status* .text.*arguments*15check_new_queue* .text.*arguments*23check_dead_letter_names* .text.*arguments*8in_order*
    .text.*as_str*9call_once* .text.*ascii*8is_ascii* .text.*avx2*18match_uri_vectored* .text.*avx2*27match_header_value_vectored* .text.*backlog*13read_envelope* .text.*backlog*8envelope*
    .text.*batch*5group* .text.*binding*7bind_to* .text.*blocks*10put_signed* .text.*blocks*3put* .text.*blocks*4read* .text.*blocks*4skip* .text.*blocks*6center* .text.*blocks*6unpack*
    .text.*bool*9then_some* .text.*btree*map*BTreeMap*3get* .text.*bytes*12static_clone* .text.*bytes_mut*13shared_v_drop* .text.*bytes_mut*14shared_v_clone* .text.*captions*9field_key*
    .text.*certificate_checks*14certificate_of* .text.*certificate_checks*4note* .text.*chain*17and_then_or_clear* .text.*charges*11queue_bytes* .text.*checks*14check_protocol*
    .text.*checks*16retention_needed* .text.*checks*24warn_of_unrouted_filters* .text.*checks*3key* .text.*checks*9is_header* .text.*chunk*10pack_parts* .text.*chunk*3crc* .text.*chunk*4head*
    .text.*chunk*4pack* .text.*chunk*7decodes* .text.*chunk*8capacity* .text.*clone*13clone_subtree*4Rule*6Global* .text.*clone*13clone_subtree*6Uplink*6Global* .text.*collector*9origin_of*
    .text.*confirmations*11memo_number* .text.*connack*15encode_connack5* .text.*connect*13backoff_pause* .text.*connect*20check_authentication* .text.*connection*15poll_write_some*
    .text.*content_header*21encode_content_header* .text.*database*10last_entry* .text.*database*6remove* .text.*de*8from_str*5value*5Value* .text.*declaration*8one_line* .text.*delivery*8send_got*
    .text.*dial*12resolve_host* .text.*dial*7connect* .text.*dial*7resolve* .text.*dial*8describe* .text.*digests*6remove* .text.*digests*7without* .text.*document*15split_for_chunk*
    .text.*document*5split* .text.*document*8split_as* .text.*document*8unescape* .text.*doubt*12alarm_topics* .text.*entry*5widen* .text.*entry*8spans_of* .text.*field_table*4long*
    .text.*field_table*5value* .text.*filter*15filter_try_fold*13*10* .text.*filtering*18condition_checksum* .text.*find_map*5check*5FnMut*8call_mut* .text.*foldhash*15hash_bytes_long*
    .text.*for_each*4call*11*8IntoIter* .text.*for_each*4call*5FnMut*8call_mut* .text.*for_each*4call*6copied*6Copied* .text.*for_each*4call*7options*5check* .text.*forms*13without_users*
    .text.*forms*9CONDITION* .text.*frame*10put_header* .text.*frame*17encode_body_frame* .text.*frame*6decode* .text.*frame*9put_frame* .text.*futile_keys*8table_of* .text.*futile_keys*9of_uplink*
    .text.*gatewayd_broker*backlog*BacklogContext*4plan* .text.*gatewayd_ingest*text*4read* .text.*gatewayd_series*terms*document*5check* .text.*gatewayd_series*terms*document*6string*
    .text.*gatewayd_series*terms*path*7members* .text.*gatewayd_uplink*10spool_plan* .text.*gatewayd_uplink*12unconfigured* .text.*glob*7matches* .text.*handshake*11credentials*
    .text.*harness*11cancel_task* .text.*headers*14connection_has* .text.*headers*14te_is_trailers* .text.*health*18is_often_transient* .text.*history*17unrecorded_cut_ms* .text.*http*14has_login_form*
    .text.*http*5serve*10UnixStream*10* .text.*httparse*13parse_version* .text.*httparse*25parse_headers_iter_uninit* .text.*index*16into_slice_range* .text.*index*5range* .text.*ingest*5check*
    .text.*integers*10dictionary* .text.*integers*10read_below* .text.*integers*10skip_below* .text.*integers*13put_undivided* .text.*integers*3put* .text.*json*10put_quoted* .text.*known*10in_payload*
    .text.*known*8words_of* .text.*limits*12normal_range* .text.*line_protocol*12url_checksum* .text.*lists*13refresh_rates* .text.*log*13drop_database* .text.*log*7guarded*
    .text.*map*12map_try_fold*11*18keep_unknown_names* .text.*map*12map_try_fold*11*7options* .text.*map*12map_try_fold*12*7options* .text.*map*12map_try_fold*5FnMut*8call_mut*
    .text.*map*12map_try_fold*5check*10forwarding* .text.*map*12map_try_fold*6Uplink*9levels_in* .text.*map*12map_try_fold*6checks*12check_topics* .text.*map*12map_try_fold*6uplink*6levels*
    .text.*map*12map_try_fold*7options*13shares_topics* .text.*map*12map_try_fold*7options*8warnings* .text.*map*15hash_elem_using* .text.*map*8map_fold*5array*8IntoIter*
    .text.*map*8map_fold*6Bridge*11all_uplinks* .text.*marks*13recipient_key* .text.*memo*10put_option* .text.*memo*10put_origin* .text.*memo*10put_signed* .text.*message*15swap_separators*
    .text.*message*5shown* .text.*method*9encode_as* .text.*model*9site_name* .text.*moves*10take_front* .text.*moves*8is_plain* .text.*moves*9keep_rest* .text.*name*9parse_hdr*
    .text.*named_files*17secrets_of_uplink* .text.*names*5write* .text.*negotiation*15is_compressible* .text.*next_element_seed*16has_next_element* .text.*next_key_seed*12has_next_key*
    .text.*node*12slice_insert*10connection*10Connection* .text.*node*12slice_insert*11disconnects*6Ending* .text.*node*12slice_insert*2rc*2Rc* .text.*node*12slice_insert*3ids*12ConnectionId*
    .text.*node*12slice_insert*3set*8BTreeSet* .text.*node*12slice_insert*4role*4Role* .text.*node*12slice_insert*4sync*3Arc* .text.*node*12slice_insert*4time*4Mono*
    .text.*node*12slice_insert*5audit*5Quota* .text.*node*12slice_insert*5boxed*3Box* .text.*node*12slice_insert*5queue*10QueueIndex* .text.*node*12slice_insert*5value*5Value*
    .text.*node*12slice_insert*6health*4Open* .text.*node*12slice_insert*6string*6String* .text.*node*12slice_insert*7denials*10WriteFault* .text.*node*12slice_insert*8activity*5Track*
    .text.*node*12slice_remove*10connection*10Connection* .text.*node*12slice_remove*11disconnects*6Ending* .text.*node*12slice_remove*13*5Level* .text.*node*12slice_remove*2rc*2Rc*
    .text.*node*12slice_remove*3ids*12ConnectionId* .text.*node*12slice_remove*4time*4Mono* .text.*node*12slice_remove*7set_val*9SetValZST* .text.*numbers*13write_decimal*
    .text.*numbers*15read_exceptions* .text.*options*16fill_in_defaults* .text.*outline*9each_path* .text.*overflow*15ready_set_aside* .text.*packing*7rows_of* .text.*path_table*10exact_keys*
    .text.*pattern*13simd_contains* .text.*percent*17decoded_leniently* .text.*percent*7decoded* .text.*pivot*11median3_rec*10PartialOrd*2lt* .text.*pivot*11median3_rec*6Change*4dues*
    .text.*pivot*11median3_rec*6record*7deletes* .text.*placeholders*18explain_unknown_id* .text.*problem*13with_remedies* .text.*ptr*13drop_in_place*10*10connect_to*
    .text.*ptr*13drop_in_place*10*22unchecked_secret_notes* .text.*ptr*13drop_in_place*10*3run* .text.*ptr*13drop_in_place*10*5Value* .text.*ptr*13drop_in_place*10*6inputs*
    .text.*ptr*13drop_in_place*10btree_base*16OwnedEntryBuffer* .text.*ptr*13drop_in_place*10connect_to*10* .text.*ptr*13drop_in_place*10connection*10Connection*
    .text.*ptr*13drop_in_place*10connection*14ConnectionTask* .text.*ptr*13drop_in_place*10escalation*10Escalation* .text.*ptr*13drop_in_place*10extensions*10Extensions*
    .text.*ptr*13drop_in_place*10type_check*4Part* .text.*ptr*13drop_in_place*10type_check*9TypeCheck* .text.*ptr*13drop_in_place*11*9Unsettled* .text.*ptr*13drop_in_place*11Compressors*5apply*
    .text.*ptr*13drop_in_place*11Placeholder*5slice* .text.*ptr*13drop_in_place*11SeriesBatch*13into_requests* .text.*ptr*13drop_in_place*11SeriesStore*11take_recent*
    .text.*ptr*13drop_in_place*11annotations*11Annotations* .text.*ptr*13drop_in_place*11annotations*11DeathReason* .text.*ptr*13drop_in_place*11annotations*5Death*
    .text.*ptr*13drop_in_place*11connections*13ActiveRequest* .text.*ptr*13drop_in_place*11coverage_of*11* .text.*ptr*13drop_in_place*11disconnects*12LaterRefusal*
    .text.*ptr*13drop_in_place*11disconnects*6Ending* .text.*ptr*13drop_in_place*11misreadings*10Misreading* .text.*ptr*13drop_in_place*11saved_state*10SavedState*
    .text.*ptr*13drop_in_place*11unconfirmed*11Unconfirmed* .text.*ptr*13drop_in_place*12NamedContext*14count_rejected* .text.*ptr*13drop_in_place*12SeriesThread*11read_stream*
    .text.*ptr*13drop_in_place*12btree_cursor*14BtreeCursorMut* .text.*ptr*13drop_in_place*12certificates*15SeenCertificate* .text.*ptr*13drop_in_place*12displacement*12Displacement*
    .text.*ptr*13drop_in_place*12transactions*15ReadTransaction* .text.*ptr*13drop_in_place*13RecentReading*6Global* .text.*ptr*13drop_in_place*13confirmations*13Confirmations*
    .text.*ptr*13drop_in_place*13series_thread*10StreamRead* .text.*ptr*13drop_in_place*14missing_fields*7Missing* .text.*ptr*13drop_in_place*14refused_writes*6Writer*
    .text.*ptr*13drop_in_place*15*6String* .text.*ptr*13drop_in_place*16unmatched_topics*9Unmatched* .text.*ptr*13drop_in_place*2Fn*6Output* .text.*ptr*13drop_in_place*3Box*7Binding*
    .text.*ptr*13drop_in_place*3Row*4rows* .text.*ptr*13drop_in_place*3Vec*14unfilled_names* .text.*ptr*13drop_in_place*3api*6answer* .text.*ptr*13drop_in_place*3end*4Next*
    .text.*ptr*13drop_in_place*3ids*11ChunkNumber* .text.*ptr*13drop_in_place*3map*9HeaderMap* .text.*ptr*13drop_in_place*3set*8BTreeSet* .text.*ptr*13drop_in_place*3uri*3Uri*
    .text.*ptr*13drop_in_place*4Item*6Global* .text.*ptr*13drop_in_place*4base*11PageTracker* .text.*ptr*13drop_in_place*4base*8PageImpl* .text.*ptr*13drop_in_place*4dial*12DialSettings*
    .text.*ptr*13drop_in_place*4dial*12resolve_host* .text.*ptr*13drop_in_place*4dial*7connect* .text.*ptr*13drop_in_place*4fast*10FixedState* .text.*ptr*13drop_in_place*4feed*4Tail*
    .text.*ptr*13drop_in_place*4http*10AuditEntry* .text.*ptr*13drop_in_place*4http*5admit* .text.*ptr*13drop_in_place*4http*6answer* .text.*ptr*13drop_in_place*4link*11HeaderValue*
    .text.*ptr*13drop_in_place*4link*4Wire* .text.*ptr*13drop_in_place*4link*9LinkEvent* .text.*ptr*13drop_in_place*4rule*4Rule* .text.*ptr*13drop_in_place*4send*6Sender*
    .text.*ptr*13drop_in_place*4send*8Unsynced* .text.*ptr*13drop_in_place*4step*6Output* .text.*ptr*13drop_in_place*4tail*7Pending* .text.*ptr*13drop_in_place*4tail*9TailIndex*
    .text.*ptr*13drop_in_place*4time*8Duration* .text.*ptr*13drop_in_place*4walk*4Open* .text.*ptr*13drop_in_place*4walk*4Walk* .text.*ptr*13drop_in_place*4walk*7Context*
    .text.*ptr*13drop_in_place*5Check*9made_tags* .text.*ptr*13drop_in_place*5Entry*13into_requests* .text.*ptr*13drop_in_place*5Entry*6Global* .text.*ptr*13drop_in_place*5Field*6fields*
    .text.*ptr*13drop_in_place*5Flows*3new* .text.*ptr*13drop_in_place*5Probe*3run* .text.*ptr*13drop_in_place*5batch*6Values* .text.*ptr*13drop_in_place*5calls*4Call*
    .text.*ptr*13drop_in_place*5chunk*13BacklogChange* .text.*ptr*13drop_in_place*5chunk*3Row* .text.*ptr*13drop_in_place*5chunk*5Chunk* .text.*ptr*13drop_in_place*5chunk*8NewChunk*
    .text.*ptr*13drop_in_place*5chunk*9ChunkPlan* .text.*ptr*13drop_in_place*5clock*5Clock* .text.*ptr*13drop_in_place*5entry*7Returns* .text.*ptr*13drop_in_place*5entry*8InFlight*
    .text.*ptr*13drop_in_place*5event*6Opened* .text.*ptr*13drop_in_place*5merge*5Merge* .text.*ptr*13drop_in_place*5merge*6Cursor* .text.*ptr*13drop_in_place*5merge*7Charges*
    .text.*ptr*13drop_in_place*5named*9NamedKind* .text.*ptr*13drop_in_place*5plant*11PointLimits* .text.*ptr*13drop_in_place*5plant*12FieldCaption* .text.*ptr*13drop_in_place*5proxy*5Proxy*
    .text.*ptr*13drop_in_place*5query*10QueryError* .text.*ptr*13drop_in_place*5query*5Query* .text.*ptr*13drop_in_place*5queue*4Role* .text.*ptr*13drop_in_place*5queue*5Queue*
    .text.*ptr*13drop_in_place*5rules*10RuleStatus* .text.*ptr*13drop_in_place*5rules*5Alarm* .text.*ptr*13drop_in_place*5rules*9RuleInput* .text.*ptr*13drop_in_place*5sites*14ReportedDevice*
    .text.*ptr*13drop_in_place*5table*13ReadOnlyTable* .text.*ptr*13drop_in_place*5table*3Key* .text.*ptr*13drop_in_place*5tally*5Tally* .text.*ptr*13drop_in_place*5terms*6Ending*
    .text.*ptr*13drop_in_place*5terms*6Limits* .text.*ptr*13drop_in_place*5trial*19ConfigurationStatus* .text.*ptr*13drop_in_place*5turns*5Turns* .text.*ptr*13drop_in_place*5value*11HeaderValue*
    .text.*ptr*13drop_in_place*5value*5Field* .text.*ptr*13drop_in_place*5watch*15Acknowledgement* .text.*ptr*13drop_in_place*6Parcel*6Global* .text.*ptr*13drop_in_place*6Record*12into_reading*
    .text.*ptr*13drop_in_place*6Record*6Global* .text.*ptr*13drop_in_place*6Uplink*21expected_placeholders* .text.*ptr*13drop_in_place*6alarms*10SavedAlarm* .text.*ptr*13drop_in_place*6alarms*6Alarms*
    .text.*ptr*13drop_in_place*6column*6Column* .text.*ptr*13drop_in_place*6doubts*16BackfillCoverage* .text.*ptr*13drop_in_place*6encode*7Encoder* .text.*ptr*13drop_in_place*6origin*6Origin*
    .text.*ptr*13drop_in_place*6parcel*6Parcel* .text.*ptr*13drop_in_place*6pauses*6Pauses* .text.*ptr*13drop_in_place*6policy*10KeepPolicy* .text.*ptr*13drop_in_place*6reader*4Page*
    .text.*ptr*13drop_in_place*6reason*4Text* .text.*ptr*13drop_in_place*6region*8ChunkRef* .text.*ptr*13drop_in_place*6reload*8Reloader* .text.*ptr*13drop_in_place*6resend*6Resend*
    .text.*ptr*13drop_in_place*6review*6Review* .text.*ptr*13drop_in_place*6scheme*6Scheme* .text.*ptr*13drop_in_place*6search*8Searches* .text.*ptr*13drop_in_place*6staged*7Encoder*
    .text.*ptr*13drop_in_place*6stamps*6Stamps* .text.*ptr*13drop_in_place*6status*11Certificate* .text.*ptr*13drop_in_place*6status*6Status* .text.*ptr*13drop_in_place*6status*8Incident*
    .text.*ptr*13drop_in_place*6status*8Listener* .text.*ptr*13drop_in_place*6status*9QueueFill* .text.*ptr*13drop_in_place*6timers*6Timers* .text.*ptr*13drop_in_place*6topics*5Level*
    .text.*ptr*13drop_in_place*6window*6Window* .text.*ptr*13drop_in_place*6window*9Alignment* .text.*ptr*13drop_in_place*7Wording*6limits* .text.*ptr*13drop_in_place*7amqp091*11Amqp091Link*
    .text.*ptr*13drop_in_place*7amqp091*11Unconfirmed* .text.*ptr*13drop_in_place*7amqp091*7Content* .text.*ptr*13drop_in_place*7batches*8Progress* .text.*ptr*13drop_in_place*7buffers*7Buffers*
    .text.*ptr*13drop_in_place*7connect*10Connection* .text.*ptr*13drop_in_place*7connect*9Connector* .text.*ptr*13drop_in_place*7numbers*7Numbers* .text.*ptr*13drop_in_place*7options*7FlushTo*
    .text.*ptr*13drop_in_place*7overdue*7Overdue* .text.*ptr*13drop_in_place*7packing*3Due* .text.*ptr*13drop_in_place*7publish*7Content* .text.*ptr*13drop_in_place*7reading*10StreamPage*
    .text.*ptr*13drop_in_place*7reading*13StreamReading* .text.*ptr*13drop_in_place*7receipt*11LossReceipt* .text.*ptr*13drop_in_place*7repeats*7Arrival*
    .text.*ptr*13drop_in_place*7replies*12ReplyChannel* .text.*ptr*13drop_in_place*7request*4Call* .text.*ptr*13drop_in_place*7request*5Parts* .text.*ptr*13drop_in_place*7retries*7Retries*
    .text.*ptr*13drop_in_place*7row_set*6Stored* .text.*ptr*13drop_in_place*7schemas*8Examples* .text.*ptr*13drop_in_place*7session*7Session* .text.*ptr*13drop_in_place*7session*9Releasing*
    .text.*ptr*13drop_in_place*7streams*5fetch* .text.*ptr*13drop_in_place*7summary*5Chunk* .text.*ptr*13drop_in_place*7surplus*5Tally* .text.*ptr*13drop_in_place*7surplus*7Surplus*
    .text.*ptr*13drop_in_place*7uplinks*12Completeness* .text.*ptr*13drop_in_place*7uplinks*12UplinkStatus* .text.*ptr*13drop_in_place*7waiting*7Waiting* .text.*ptr*13drop_in_place*8BTreeSet*7QueueId*
    .text.*ptr*13drop_in_place*8audience*9Recipient* .text.*ptr*13drop_in_place*8captions*13SeriesCaption* .text.*ptr*13drop_in_place*8consumer*8Consumer* .text.*ptr*13drop_in_place*8discards*8Discards*
    .text.*ptr*13drop_in_place*8entities*6Entity* .text.*ptr*13drop_in_place*8exchange*16BindingArguments* .text.*ptr*13drop_in_place*8exchange*7Binding* .text.*ptr*13drop_in_place*8overflow*8Overflow*
    .text.*ptr*13drop_in_place*8payloads*5Parts* .text.*ptr*13drop_in_place*8registry*8SeriesId* .text.*ptr*13drop_in_place*8rerouted*8Rerouted* .text.*ptr*13drop_in_place*8sentence*7Wording*
    .text.*ptr*13drop_in_place*8setbacks*7Setback* .text.*ptr*13drop_in_place*8setbacks*8Setbacks* .text.*ptr*13drop_in_place*8silences*11UnknownTime* .text.*ptr*13drop_in_place*8snapshot*6Member*
    .text.*ptr*13drop_in_place*8snapshot*8Snapshot* .text.*ptr*13drop_in_place*8snapshot*9FileState* .text.*ptr*13drop_in_place*8template*5Piece* .text.*ptr*13drop_in_place*8unsynced*15UnsyncedSerials*
    .text.*ptr*13drop_in_place*9TcpSocket*7connect* .text.*ptr*13drop_in_place*9TcpStream*11connect_mio* .text.*ptr*13drop_in_place*9aggregate*9Aggregate* .text.*ptr*13drop_in_place*9condition*4Node*
    .text.*ptr*13drop_in_place*9condition*7Operand* .text.*ptr*13drop_in_place*9estimates*12EstimatedRun* .text.*ptr*13drop_in_place*9estimates*9Estimates* .text.*ptr*13drop_in_place*9fragments*8Fragment*
    .text.*ptr*13drop_in_place*9fragments*9Fragments* .text.*ptr*13drop_in_place*9redb_page*4Node* .text.*ptr*13drop_in_place*9selection*9Selection* .text.*query_string*5pairs*
    .text.*queues*12named_bounds* .text.*quicksort*9partition* .text.*raw*7dealloc* .text.*readings*12deliver_page* .text.*reason*10secrets_of* .text.*reason*9printable* .text.*recent*8bytes_of*
    .text.*record*14where_checksum* .text.*registry*8put_name* .text.*rejections*8can_park* .text.*relation*15filters_overlap* .text.*request*4call* .text.*request*4find*
    .text.*required*15required_fields* .text.*required*16without_optional* .text.*response*12with_headers* .text.*response*5whole* .text.*rights*11may_publish* .text.*rights*15may_dead_letter*
    .text.*rights*16may_publish_body* .text.*rights*7may_use* .text.*rights*8may_bind* .text.*role*21record_header_indices* .text.*room*14planned_charge* .text.*room*5flush* .text.*routes*5watch*
    .text.*rows*11put_settled* .text.*rows*13put_taker_set* .text.*rows*14put_difference* .text.*runtime*18match_uri_vectored* .text.*saved_state*10open_spool* .text.*scrub*8is_sound*
    .text.*selection*11coverage_of* .text.*selection*12intersection* .text.*selection*17backfill_coverage* .text.*sentence*7name_of* .text.*sentence*9printable* .text.*sentence*9shown_key*
    .text.*ser*18format_escaped_str* .text.*signature*4bits* .text.*smallsort*11insert_tail* .text.*smallsort*12sort8_stable*12*4dues* .text.*smallsort*12sort8_stable*13gatewayd_base*14sorted_indexes*
    .text.*smallsort*12sort8_stable*6record*7deletes* .text.*smallsort*25insertion_sort_shift_left*10PartialOrd*2lt* .text.*smallsort*25insertion_sort_shift_left*6record*7deletes*
    .text.*socket_path*9unix_peer* .text.*split*9has_large* .text.*spool_history*6record* .text.*stable*14driftsort_main*10*3Vec* .text.*staged*4rows* .text.*status*14time_to_full_s*
    .text.*status*15awaiting_fields* .text.*status*15bounded_account* .text.*status*4span* .text.*status*5owned* .text.*status*6joined* .text.*str*11rsplit_once* .text.*str*15is_contained_in*
    .text.*str*18to_ascii_lowercase* .text.*str*8to_owned* .text.*stream*13is_collection* .text.*tcp_info*3ask* .text.*tcp_info*7request* .text.*template*14explicit_label*
    .text.*template*14explicit_level* .text.*terms*11checksum_of* .text.*text*12is_invisible* .text.*text*13may_be_secret* .text.*text*7excerpt* .text.*to_store*4call* .text.*tokenizer*10path_bytes*
    .text.*tokenizer*11token_bytes* .text.*topics*10relayed_by* .text.*topics*12outputs_with* .text.*topics*16is_written_topic* .text.*topics*6inputs* .text.*topics*7outputs*
    .text.*tree_store*btree_mutator*MutateHelper*13insert_helper* .text.*tree_store*btree_mutator*MutateHelper*27apply_child_deletion_result* .text.*try_fold*9enumerate* .text.*unstable*7ipnsort*10*12*
    .text.*unstable*7ipnsort*10PartialOrd*2lt* .text.*url*14unescaped_text* .text.*url*9unescaped* .text.*waiting*region*Region*7entries* .text.*wire*14put_properties* .text.*zmij*10to_decimal*
  ) }
} INSERT AFTER .text;
