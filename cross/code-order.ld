/* Written by order_code.py; README.md says when and how. */
SECTIONS {
  .text.start_and_idle : { *(
    .text.*10Allocators*9resize_to* .text.*10ArgMatcher*10add_val_to* .text.*10ArgMatcher*10subcommand* .text.*10ArgMatcher*14check_explicit* .text.*10ArgMatcher*21fill_in_global_values*
    .text.*10ArgMatcher*5entry* .text.*10ArgMatcher*6remove* .text.*10ArgMatcher*7get_mut* .text.*10ArgMatcher*8contains* .text.*10ArgMatches*11try_get_one* .text.*10ArgMatches*12try_get_many*
    .text.*10BrokerView*6record* .text.*10CachedDate*6update* .text.*10CachedDate*9write_fmt* .text.*10CachedDate*9write_str* .text.*10Components*25parse_next_component_back* .text.*10Components*2eq*
    .text.*10Components*4next* .text.*10Components*7as_path* .text.*10Components*9next_back* .text.*10Connection*3end* .text.*10CursorTree*11drain_freed* .text.*10DirBuilder*7__create*
    .text.*10Dispatcher*10poll_write* .text.*10Extensions*5clone* .text.*10FolderFile*10drop_cache* .text.*10FolderFile*13release_cache* .text.*10FolderFile*15allocated_bytes* .text.*10FolderFile*3len*
    .text.*10FolderFile*4read* .text.*10FolderFile*5write* .text.*10FolderFile*6unlock* .text.*10FolderFile*7set_len* .text.*10FolderFile*8allocate* .text.*10FolderFile*8try_lock*
    .text.*10FolderFile*9sync_data* .text.*10MatchedArg*13infer_type_id* .text.*10MatchedArg*13new_val_group* .text.*10MatchedArg*14check_explicit* .text.*10MatchedArg*5clone*
    .text.*10PageNumber*13address_range* .text.*10ResetGuard*4drop* .text.*10SeriesFile*12check_format* .text.*10SeriesFile*4open* .text.*10SeriesFile*6marker* .text.*10SeriesFile*7abandon*
    .text.*10ShadowFile*3len* .text.*10ShadowFile*4read* .text.*10ShadowFile*5write* .text.*10ShadowFile*6unlock* .text.*10ShadowFile*7set_len* .text.*10ShadowFile*8try_lock*
    .text.*10SiteConfig*11protocol_of* .text.*10SiteConfig*11show_routes* .text.*10SiteConfig*14from_documents* .text.*10SiteConfig*18differing_sections* .text.*10SiteConfig*19load_with_locations*
    .text.*10SiteConfig*5clone* .text.*10SiteConfig*7layouts* .text.*10SocketAddr*3fmt* .text.*10SocketAddr*8from_str* .text.*10SocketPath*10set_access* .text.*10SocketPath*4make*
    .text.*10SocketPool*3end* .text.*10SocketPool*7acquire* .text.*10SourceFile*3new* .text.*10SourceFile*7resolve* .text.*10SourceFile*8location* .text.*10SpawnHooks*4drop* .text.*10TimeFormat*2eq*
    .text.*10TimerEntry*4drop* .text.*10TokioTimer*11sleep_until* .text.*10TokioTimer*3now* .text.*10TopicIndex*6insert* .text.*10TopicIndex*8add_node* .text.*10TopicIndex*9add_child*
    .text.*10UnixStream*8register* .text.*10Utf8Chunks*4next* .text.*10WriterLock*4drop* .text.*10__fmt_inner* .text.*10btree_base*23retained_after_removals* .text.*10essentials*4read*
    .text.*10linux_like*8register* .text.*10retirement*13series_groups* .text.*11AccessGuard*5value* .text.*11AtomicWaker*15register_by_ref* .text.*11BatchPieces*6insert*
    .text.*11BtreeBitmap*10from_bytes* .text.*11BtreeBitmap*10new_padded* .text.*11BtreeBitmap*14update_to_root* .text.*11BtreeBitmap*16find_first_unset* .text.*11BtreeBitmap*3set*
    .text.*11BtreeBitmap*5clear* .text.*11BtreeBitmap*6resize* .text.*11BtreeBitmap*6to_vec* .text.*11CharIndices*4next* .text.*11CharIndices*9next_back* .text.*11ClosedPeers*15end_connections*
    .text.*11Connections*3ids* .text.*11Description*2of* .text.*11Dispatchers*9rebuilder* .text.*11HeaderGuard*4drop* .text.*11LeafBuilder*23push_all_except_indexes* .text.*11LeafBuilder*5build*
    .text.*11LeafMutator*14update_key_end* .text.*11LeafMutator*16update_value_end* .text.*11LeafMutator*31sufficient_insert_inplace_space* .text.*11LeafMutator*32sufficient_replace_inplace_space*
    .text.*11LeafMutator*6insert* .text.*11LeafMutator*7replace* .text.*11MaybeUninit*12split_at_mut* .text.*11NotifyGuard*14notify_waiters* .text.*11OpenOptions*5__open* .text.*11PageTracker*5close*
    .text.*11PageTracker*6insert* .text.*11PollEvented*17new_with_interest* .text.*11ProblemKind*5about* .text.*11QueueBounds*2eq* .text.*11QueueBounds*5clone* .text.*11RawVecInner*10deallocate*
    .text.*11RawVecInner*11finish_grow* .text.*11RawVecInner*14grow_amortized* .text.*11RawVecInner*15try_allocate_in* .text.*11RawVecInner*16with_capacity_in* .text.*11RuleService*9configure*
    .text.*11ScheduledIo*4wake* .text.*11SeriesStore*11collections* .text.*11SeriesStore*12record_start* .text.*11SeriesStore*13forget_starts* .text.*11SeriesStore*13migrate_up_to*
    .text.*11SeriesStore*17write_own_records* .text.*11SeriesStore*21peek_last_transaction* .text.*11SeriesStore*4open* .text.*11SeriesStore*5adopt* .text.*11SeriesStore*8outlooks*
    .text.*11SeriesStore*9open_file* .text.*11SeriesStore*9read_file* .text.*11StoreServer*11finish_work* .text.*11StoreServer*6answer* .text.*11StoreThread*4send* .text.*11StoreWorker*14handle_timeout*
    .text.*11StoreWorker*6handle* .text.*11StrSearcher*10next_match* .text.*11StrSearcher*3new* .text.*11SyncedFiles*4list* .text.*11SyncedFiles*4read* .text.*11TcpListener*10local_addr*
    .text.*11TopicFilter*5parse* .text.*11VacantEntry*12insert_entry* .text.*11VacantEntry*6insert* .text.*11ValueParser*15possible_values* .text.*11ValueParser*16any_value_parser*
    .text.*11ValueParser*7type_id* .text.*11ValueParser*9parse_ref* .text.*11btree_iters*13encode_bounds* .text.*11cached_file*15zero_filled_arc* .text.*11collections*12take_answers*
    .text.*11collections*14default_limits* .text.*11collections*16collection_plans* .text.*11collections*16collection_rules* .text.*11collections*20reconcile_series_age*
    .text.*11collections*22figures_unless_stalled* .text.*11futile_keys*8warnings* .text.*11reconfigure*14apply_settings* .text.*11starts_with* .text.*11validations*15next_code_point*
    .text.*12BatchBuilder*4push* .text.*12CharSearcher*10next_match* .text.*12CharSearcher*15next_match_back* .text.*12DisplayValue*3fmt* .text.*12DisplayValue*6record*
    .text.*12LeafAccessor*12entry_ranges* .text.*12LeafAccessor*15length_of_pairs* .text.*12LeafAccessor*21offset_of_first_value* .text.*12LeafAccessor*5entry* .text.*12LeafAccessor*7key_end*
    .text.*12LeafAccessor*8position* .text.*12LeafAccessor*9key_start* .text.*12LeafAccessor*9value_end* .text.*12MetricsBatch*30end_processing_scheduled_tasks* .text.*12MutateHelper*13delete_helper*
    .text.*12MutateHelper*13insert_helper* .text.*12MutateHelper*15finish_deletion* .text.*12MutateHelper*21insert_inplace_helper* .text.*12NoSubscriber*14max_level_hint* .text.*12QueueClasses*6tables*
    .text.*12Registration*10poll_ready* .text.*12Registration*4drop* .text.*12Registration*9readiness* .text.*12SeriesOpener*13damaged_files* .text.*12SeriesOpener*7attempt*
    .text.*12SeriesServer*15pass_on_answers* .text.*12SeriesServer*6handle* .text.*12SeriesThread*4send* .text.*12SeriesThread*7figures* .text.*12SeriesWorker*13correct_times* .text.*12SocketAddrV4*3fmt*
    .text.*12StorageError*15from_lock_error* .text.*12TableTreeMut*12delete_table* .text.*12TableTreeMut*23stage_update_table_root* .text.*12TableTreeMut*24finalize_dirty_checksums*
    .text.*12TableTreeMut*24flush_table_root_updates* .text.*12TableTreeMut*28clear_root_updates_and_close* .text.*12TableTreeMut*33create_table_and_flush_table_root* .text.*12TableTreeMut*4drop*
    .text.*12TableTreeMut*9get_table* .text.*12UnixListener*6accept* .text.*12UntypedBtree*18visit_pages_helper* .text.*12WritablePage*4drop* .text.*12btree_cursor*17lower_bound_entry*
    .text.*12btree_cursor*5entry* .text.*12btree_cursor*8key_data* .text.*12btree_cursor*9entry_ref* .text.*12certificates*5check* .text.*12gateway_name*10given_name* .text.*12gateway_name*7name_of*
    .text.*12pad_integral*12write_prefix* .text.*12page_manager*13xxh3_checksum* .text.*13BranchBuilder*5build* .text.*13BranchMutator*16write_child_page* .text.*13ClientSockets*3get*
    .text.*13ClientSockets*6remove* .text.*13DefaultHasher*5write* .text.*13FlattenCompat*13iter_try_fold* .text.*13FlattenCompat*4next* .text.*13GatewayPolicy*3new*
    .text.*13InMemoryState*14allocators_mut* .text.*13LRUWriteCache*3get* .text.*13LRUWriteCache*5clear* .text.*13LRUWriteCache*6remove* .text.*13LaterListener*4KEYS*
    .text.*13NewConnection*16hand_to_protocol* .text.*13NewConnection*5admit* .text.*13NewConnection*9is_banned* .text.*13PageAllocator*11uncommitted* .text.*13PageAllocator*12get_page_mut*
    .text.*13PageAllocator*27take_allocated_since_commit* .text.*13PageAllocator*8allocate* .text.*13RawTableInner*16drop_inner_table* .text.*13RawTableInner*22fallible_with_capacity*
    .text.*13ReadOnlyTable*15range_in_bounds* .text.*13ReadOnlyTable*3new* .text.*13RegionTracker*3new* .text.*13RegionTracker*6to_vec* .text.*13SessionRecord*2of* .text.*13SessionRecord*3put*
    .text.*13WorkerMetrics*13set_thread_id* .text.*13into_searcher* .text.*13spec_new_impl* .text.*13store_answers*12take_answers* .text.*13vdso_wrappers*18init_clock_gettime*
    .text.*13vdso_wrappers*25clock_gettime_via_syscall* .text.*14ActiveListener*17would_keep_client* .text.*14BacklogContext*12poll_backlog* .text.*14BranchAccessor*10child_page*
    .text.*14BranchAccessor*13child_for_key* .text.*14BranchAccessor*3key* .text.*14BranchAccessor*7key_end* .text.*14BtreeExtractIf*5close* .text.*14BuddyAllocator*10free_inner*
    .text.*14BuddyAllocator*11alloc_inner* .text.*14BuddyAllocator*18record_alloc_inner* .text.*14BuddyAllocator*3new* .text.*14BuddyAllocator*6resize* .text.*14BuddyAllocator*6to_vec*
    .text.*14CertificateDer*6to_vec* .text.*14CheckedBackend*3len* .text.*14CheckedBackend*4read* .text.*14CheckedBackend*5write* .text.*14CheckedBackend*9sync_data* .text.*14DatabaseHeader*10set_layout*
    .text.*14DatabaseHeader*6layout* .text.*14DatabaseHeader*8to_bytes* .text.*14DatabaseLayout*3len* .text.*14DatabaseLayout*9calculate* .text.*14LoadedSettings*4load*
    .text.*14ParsedTimeZone*12parse_footer* .text.*14ParsedTimeZone*16parse_indicators* .text.*14ParsedTimeZone*17parse_transitions* .text.*14ParsedTimeZone*22parse_local_time_types*
    .text.*14ParsedTimeZone*28parse_time_zone_designations* .text.*14RangeInclusive*14contains_token* .text.*14RawLeafBuilder*4drop* .text.*14RawLeafBuilder*6append* .text.*14RawLeafBuilder*7key_end*
    .text.*14SettingsSource*5clone* .text.*14TableNamespace*9set_dirty* .text.*14TwoWaySearcher*14maximal_suffix* .text.*14TwoWaySearcher*4next* .text.*14read_to_string*5inner*
    .text.*14repr_bitpacked*11decode_repr* .text.*14slice_contains* .text.*15BoolValueParser*10parse_ref_* .text.*15BoolValueParser*7type_id* .text.*15BoolValueParser*9parse_ref*
    .text.*15ChildSpawnHooks*3run* .text.*15DeclaredCaption*2eq* .text.*15DeclaredCaption*5clone* .text.*15DefaultCallsite*12set_interest* .text.*15DefaultCallsite*8metadata*
    .text.*15DefaultCallsite*8register* .text.*15ListeningSocket*7address* .text.*15NotifiedProject*13drop_notified* .text.*15NotifiedProject*13poll_notified* .text.*15PagedCachedFile*16invalidate_cache*
    .text.*15PagedCachedFile*20cancel_pending_write* .text.*15PagedCachedFile*20invalidate_cache_all* .text.*15PagedCachedFile*20read_direct_into_arc* .text.*15PagedCachedFile*5flush*
    .text.*15PagedCachedFile*5write* .text.*15PagedCachedFile*6resize* .text.*15PreparedUplinks*4read* .text.*15ReadTransaction*10open_table* .text.*15RegistrationSet*8allocate*
    .text.*15SystemNamespace*17open_system_table* .text.*15SystemNamespace*21get_system_table_root* .text.*15UntypedBtreeMut*31finalize_dirty_checksums_helper* .text.*15gatewayd_config*14drop_in_folder*
    .text.*15gatewayd_config*5files* .text.*15gatewayd_config*8drop_ins* .text.*16BtreeCursorRange*11from_bounds* .text.*16BtreeCursorRange*15next_from_inner*
    .text.*16BtreeCursorRange*23entry_within_open_bound* .text.*16BtreeCursorRange*5close* .text.*16ListenerProtocol*4name* .text.*16ProtocolEndpoint*11name_of_end*
    .text.*16RawBranchBuilder*13write_nth_key* .text.*16RawBranchBuilder*14required_bytes* .text.*16RawBranchBuilder*16write_first_page* .text.*16RngSeedGenerator*9next_seed*
    .text.*16UncommittedPages*6insert* .text.*16UncommittedPages*6remove* .text.*16UnpersistedState*5clear* .text.*16WriteTransaction*10open_table* .text.*16WriteTransaction*11abort_inner*
    .text.*16WriteTransaction*11commit_with* .text.*16WriteTransaction*14page_allocator* .text.*16WriteTransaction*19commit_inner_helper* .text.*16WriteTransaction*19extract_freed_pages*
    .text.*16WriteTransaction*24store_system_freed_pages* .text.*16WriteTransaction*26flush_data_allocated_pages* .text.*16WriteTransaction*26store_data_freed_pages_for*
    .text.*16WriteTransaction*27write_allocated_pages_entry* .text.*16WriteTransaction*31apply_savepoint_state_on_commit* .text.*16WriteTransaction*37process_data_freed_pages_after_commit*
    .text.*16WriteTransaction*4drop* .text.*16in_place_collect*13needs_realloc* .text.*16in_place_collect*18from_iter_in_place* .text.*17AllocatorStateKey*7compare*
    .text.*17ParsedTransitions*19add_with_type_index* .text.*17StringValueParser*15possible_values* .text.*17TransactionHeader*10from_bytes* .text.*17TransactionHeader*8to_bytes*
    .text.*17equal_same_length* .text.*18PathBufValueParser*10parse_ref_* .text.*18PathBufValueParser*7type_id* .text.*18PathBufValueParser*9parse_ref* .text.*18TransactionTracker*20any_savepoint_exists*
    .text.*18TransactionTracker*21end_write_transaction* .text.*18TransactionTracker*22reserve_transaction_id* .text.*18TransactionTracker*27register_non_durable_commit*
    .text.*18TransactionTracker*33clear_pending_non_durable_commits* .text.*18TransactionTracker*35oldest_local_referenced_transaction*
    .text.*18TransactionTracker*38mark_non_durable_freed_pages_processed* .text.*18ValidateWhitespace*10simple_key* .text.*18ValidateWhitespace*10whitespace* .text.*18ValidateWhitespace*11key_val_sep*
    .text.*18ValidateWhitespace*14std_table_open* .text.*18ValidateWhitespace*15std_table_close* .text.*18ValidateWhitespace*6scalar* .text.*18ValidateWhitespace*7key_sep*
    .text.*18ValidateWhitespace*7newline* .text.*18listener_protocols*5check* .text.*19MultiCharEqSearcher*10next_match* .text.*19MultiCharEqSearcher*4next* .text.*19MultiCharEqSearcher*9next_back*
    .text.*19TransactionalMemory*10get_layout* .text.*19TransactionalMemory*11free_helper* .text.*19TransactionalMemory*11lock_header* .text.*19TransactionalMemory*11lock_writer*
    .text.*19TransactionalMemory*11read_header* .text.*19TransactionalMemory*12write_header* .text.*19TransactionalMemory*13get_data_root* .text.*19TransactionalMemory*15allocate_helper*
    .text.*19TransactionalMemory*15get_system_root* .text.*19TransactionalMemory*16read_file_header* .text.*19TransactionalMemory*18non_durable_commit* .text.*19TransactionalMemory*19mark_page_allocated*
    .text.*19TransactionalMemory*20load_allocator_state* .text.*19TransactionalMemory*21allocate_helper_retry* .text.*19TransactionalMemory*21reset_allocator_state*
    .text.*19TransactionalMemory*21used_two_phase_commit* .text.*19TransactionalMemory*24is_valid_allocator_state* .text.*19TransactionalMemory*25oldest_active_transaction*
    .text.*19TransactionalMemory*28unpersisted_data_freed_pages* .text.*19TransactionalMemory*33get_last_committed_transaction_id* .text.*19TransactionalMemory*6commit*
    .text.*19TransactionalMemory*8get_page* .text.*19default_read_to_end*16small_probe_read* .text.*21CharPredicateSearcher*11next_reject* .text.*21CharPredicateSearcher*16next_reject_back*
    .text.*23InternalTableDefinition*10from_bytes* .text.*23InternalTableDefinition*19check_match_untyped* .text.*23InternalTableDefinition*3new* .text.*23InternalTableDefinition*8as_bytes*
    .text.*24UnrepairedDatabaseHeader*19select_primary_slot* .text.*24UnrepairedDatabaseHeader*20layout_from_file_len* .text.*24UnrepairedDatabaseHeader*8finalize*
    .text.*25SavepointTransactionState*14apply_on_abort* .text.*25swap_nonoverlapping_bytes*26swap_nonoverlapping_chunks* .text.*27TransactionIdWithPagination*7compare*
    .text.*27linux_android_with_fallback*4init* .text.*2Id*14slice_contains* .text.*2Io*6loaded* .text.*2Rc*9drop_slow* .text.*2Rx*3pop* .text.*2Tx*10find_block* .text.*2db*14close_database*
    .text.*2db*15commit_and_trim* .text.*2db*26sync_persistent_savepoints* .text.*2db*34begin_write_with_allocation_policy* .text.*2eq* .text.*2eq*10is_tzif_eq* .text.*2eq*21primary_name_fallback*
    .text.*2fs*11remove_file* .text.*2fs*12canonicalize* .text.*2fs*14remove_dir_all* .text.*2fs*15set_permissions* .text.*2fs*16symlink_metadata* .text.*2fs*6rename* .text.*2fs*8metadata*
    .text.*2fs*8read_dir* .text.*2io*19default_read_to_end* .text.*2ne* .text.*3Arc*9drop_slow* .text.*3Arg*12value_parser* .text.*3Arg*19get_possible_values* .text.*3Arg*3new* .text.*3Arg*4help*
    .text.*3Arg*5clone* .text.*3Box*13new_uninit_in* .text.*3Box*3fmt* .text.*3Box*4call* .text.*3Bus*2eq* .text.*3Bus*7default* .text.*3Cow*3fmt* .text.*3Cow*8push_str* .text.*3Log*11count_pages*
    .text.*3Log*4open* .text.*3Log*6create* .text.*3Log*7release* .text.*3Map*4next* .text.*3Map*5entry* .text.*3Pin*4poll* .text.*3Vec*10simple_key* .text.*3Vec*10whitespace* .text.*3Vec*11key_val_sep*
    .text.*3Vec*11spec_extend* .text.*3Vec*14extend_trusted* .text.*3Vec*14std_table_open* .text.*3Vec*15std_table_close* .text.*3Vec*2eq* .text.*3Vec*4drop* .text.*3Vec*4push* .text.*3Vec*5clone*
    .text.*3Vec*5dedup* .text.*3Vec*5index* .text.*3Vec*6extend* .text.*3Vec*6scalar* .text.*3Vec*7key_sep* .text.*3Vec*7newline* .text.*3Vec*7reserve* .text.*3Vec*9from_iter* .text.*3Vec*9index_mut*
    .text.*3env*4__var* .text.*3env*7args_os* .text.*3fmt* .text.*3fmt*5write* .text.*3fmt*6format* .text.*3imp*12drop_handler* .text.*3imp*12make_handler* .text.*3imp*18initialize_or_wait*
    .text.*3key*6enable* .text.*3key*6on_key* .text.*3key*8more_key* .text.*3map*8map_fold* .text.*3new*12thread_start* .text.*3ptr*13drop_in_place* .text.*3raw*17drop_abort_handle*
    .text.*3raw*21drop_join_handle_slow* .text.*3raw*4poll* .text.*3raw*8schedule* .text.*3row*3crc* .text.*3str*11starts_with* .text.*3str*12strip_prefix* .text.*3str*12strip_suffix*
    .text.*3str*12to_lowercase* .text.*3str*12to_uppercase* .text.*3str*12trim_matches* .text.*3str*15is_contained_in* .text.*3str*15strip_suffix_of* .text.*3str*17join_generic_copy* .text.*3str*2eq*
    .text.*3str*3get* .text.*3str*8contains* .text.*3str*8split_at* .text.*4Ages*4KEYS* .text.*4Auth*5clone* .text.*4Bans*8keep_out* .text.*4Bind*2eq* .text.*4Bind*5parse* .text.*4Bind*8is_local*
    .text.*4Conn*14try_keep_alive* .text.*4Core*9next_task* .text.*4Core*9set_stage* .text.*4File*4read* .text.*4File*6open_c* .text.*4File*8metadata* .text.*4File*8read_buf* .text.*4Flag*8describe*
    .text.*4Iter*27assume_count_le_upper_bound* .text.*4Iter*3any* .text.*4Iter*4next* .text.*4Iter*8position* .text.*4List*4show* .text.*4List*8describe* .text.*4Mqtt*4KEYS* .text.*4Node*4read*
    .text.*4Once*15call_once_force* .text.*4Once*4call* .text.*4Once*9call_once* .text.*4Path*10is_symlink* .text.*4Path*11to_path_buf* .text.*4Path*12__starts_with* .text.*4Path*13__strip_prefix*
    .text.*4Path*15__with_file_name* .text.*4Path*17equal_same_length* .text.*4Path*5__join* .text.*4Path*6is_dir* .text.*4Path*6parent* .text.*4Path*7is_file* .text.*4Poll*2eq* .text.*4Poll*5clone*
    .text.*4Poll*7default* .text.*4Repr*2eq* .text.*4Scan*16incomplete_above* .text.*4Slot*7to_page* .text.*4Span*3get* .text.*4Text*4show* .text.*4Text*8describe* .text.*4Unit*4find*
    .text.*4Verb*9arguments* .text.*4View*15dropping_queues* .text.*4View*6causes* .text.*4View*7figures* .text.*4View*8problems* .text.*4Weak*4drop* .text.*4auxv*14init_auxv_impl*
    .text.*4auxv*18init_from_aux_iter* .text.*4auxv*19init_from_auxv_file* .text.*4auxv*19pr_get_auxv_dynamic* .text.*4char*13is_whitespace* .text.*4disk*6create* .text.*4form*10check_name*
    .text.*4form*6quoted* .text.*4host*5basis* .text.*4http*5serve* .text.*4node*12slice_insert* .text.*4node*12slice_remove* .text.*4page*8page_crc* .text.*4park*10drop_waker* .text.*4read*5inner*
    .text.*4rows*10put_record* .text.*4site*14LATER_SECTIONS* .text.*4text*16replace_controls* .text.*4text*9normalize* .text.*4text*9shortened* .text.*4unix*12canonicalize*
    .text.*4unix*17decode_error_kind* .text.*4unix*6fchown* .text.*4unix*6getenv* .text.*4unix*6signal* .text.*4wake*12wake_arc_raw* .text.*4wake*13clone_arc_raw* .text.*4xxh3*18hash128_large_avx2*
    .text.*4zone*9from_file* .text.*5Btree*12range_bounds* .text.*5Btree*3get* .text.*5Btree*3new* .text.*5Bytes*8split_to* .text.*5Chain*4next* .text.*5Chars*4next* .text.*5Chars*5count*
    .text.*5Clock*14look_for_trust* .text.*5Clock*5start* .text.*5Count*8describe* .text.*5Debug*3fmt* .text.*5Entry*10assignment* .text.*5Entry*10or_default* .text.*5Entry*9or_insert*
    .text.*5Error*4kind* .text.*5Event*3get* .text.*5Event*8dispatch* .text.*5Field*4KEYS* .text.*5Files*4list* .text.*5Files*4read* .text.*5Given*4flag* .text.*5Guard*4drop* .text.*5Guard*9configure*
    .text.*5Level*3fmt* .text.*5Mutex*14lock_contended* .text.*5Mutex*4lock* .text.*5OsStr*10split_once* .text.*5OsStr*2eq* .text.*5Parts*12record_debug* .text.*5Parts*3put* .text.*5Peeks*9next_read*
    .text.*5Queue*12stream_facts* .text.*5Queue*19dispatch_collection* .text.*5Queue*8dispatch* .text.*5Range*4next* .text.*5Route*13capture_names* .text.*5Route*4KEYS* .text.*5Route*5clone*
    .text.*5Route*7default* .text.*5Rules*14configure_site* .text.*5Rules*6status* .text.*5Sleep*4poll* .text.*5Sleep*5reset* .text.*5Split*4next* .text.*5State*12finish_table*
    .text.*5State*14try_keep_alive* .text.*5State*37add_active_transaction_lock_reference* .text.*5State*40remove_active_transaction_lock_reference* .text.*5State*6detect* .text.*5State*9close_key*
    .text.*5Stdio*14to_child_stdio* .text.*5Store*15append_borrowed* .text.*5Store*4open* .text.*5Store*5usage* .text.*5Store*6replay* .text.*5Tasks*5start* .text.*5Usage*23get_required_usage_from*
    .text.*5Waker*4wake* .text.*5Wheel*15next_expiration* .text.*5Wheel*6remove* .text.*5Words*4show* .text.*5Words*8describe* .text.*5boxed*14box_new_uninit* .text.*5btree*17merge_freed_pages*
    .text.*5buses*16publish_readings* .text.*5bytes*11shared_drop* .text.*5bytes*11static_drop* .text.*5cache*21detect_and_initialize* .text.*5clock*9booted_ms* .text.*5clone*13clone_subtree*
    .text.*5count*23char_count_general_case* .text.*5eager*7destroy* .text.*5lexer*14lex_ascii_char* .text.*5lexer*14lex_whitespace* .text.*5lines*5check* .text.*5linux*19hashmap_random_keys*
    .text.*5local*11spawn_local* .text.*5model*13check_storage* .text.*5model*8SECTIONS* .text.*5route*10references* .text.*5route*7is_name* .text.*5sleep*5sleep* .text.*5slice*20copy_from_slice_impl*
    .text.*5start*5start* .text.*5table*7entries* .text.*5topic*4scan* .text.*5units*10show_bytes* .text.*5value*9on_scalar* .text.*5waker*10drop_waker* .text.*5waker*11clone_waker*
    .text.*5waker*11wake_by_ref* .text.*5waker*11wake_by_val* .text.*5watch*11status_line* .text.*5watch*13feed_watchdog* .text.*5watch*18run_periodic_tasks* .text.*5xsave*7__xgetbv*
    .text.*6Broker*10judge_ages* .text.*6Broker*14handle_timeout* .text.*6Broker*15end_if_unwanted* .text.*6Broker*17create_collection* .text.*6Broker*19dropped_since_flush*
    .text.*6Broker*21reconcile_collections* .text.*6Broker*3new* .text.*6Broker*6status* .text.*6Buffer*9write_str* .text.*6BusUrl*2eq* .text.*6ByName*2ne* .text.*6ByName*4read* .text.*6Change*6finish*
    .text.*6Config*11all_uplinks* .text.*6Config*5clone* .text.*6Copied*4next* .text.*6Copies*9end_chunk* .text.*6Cursor*16ensure_has_entry* .text.*6Cursor*7seek_to* .text.*6Dialer*5round*
    .text.*6Dialer*9configure* .text.*6Driver*13park_internal* .text.*6Driver*4turn* .text.*6Driver*7process* .text.*6Factor*8describe* .text.*6Filter*17equal_same_length* .text.*6Filter*4next*
    .text.*6Filter*5parse* .text.*6Gauges*11awaits_room* .text.*6Gauges*14is_hotter_than* .text.*6Gauges*16backlog_deadline* .text.*6Gauges*17is_window_filling* .text.*6Global*10deallocate*
    .text.*6Global*18alloc_impl_runtime* .text.*6Handle*10insert_fit* .text.*6Handle*10reregister* .text.*6Handle*11wake_by_ref* .text.*6Handle*12drop_key_val* .text.*6Handle*14remove_leaf_kv*
    .text.*6Handle*15process_at_time* .text.*6Handle*7current* .text.*6Handle*7next_kv* .text.*6Health*4KEYS* .text.*6Health*8topic_of* .text.*6Inject*3pop* .text.*6IpAddr*12to_canonical*
    .text.*6Labels*4show* .text.*6Labels*8describe* .text.*6Layout*2eq* .text.*6Layout*4KEYS* .text.*6Layout*5clone* .text.*6Ledger*5close* .text.*6Ledger*8deadline* .text.*6Marker*4read*
    .text.*6Marker*8to_bytes* .text.*6Notice*7warning* .text.*6Notify*20notify_with_strategy* .text.*6Number*3fmt* .text.*6Number*9to_string* .text.*6OnCall*2eq* .text.*6Option*2eq* .text.*6Option*5clone*
    .text.*6Option*6expect* .text.*6Option*6record* .text.*6Option*8as_deref* .text.*6Parser*11read_number* .text.*6Parser*12add_defaults* .text.*6Parser*14read_ipv4_addr*
    .text.*6Parser*15parse_opt_value* .text.*6Parser*15push_arg_values* .text.*6Parser*15resolve_pending* .text.*6Parser*16check_terminator* .text.*6Parser*16get_matches_with*
    .text.*6Parser*16start_custom_arg* .text.*6Parser*18parse_abbreviation* .text.*6Parser*18parse_posix_offset* .text.*6Parser*19possible_subcommand* .text.*6Parser*21parse_posix_time_zone*
    .text.*6Parser*5parse* .text.*6Parser*5react* .text.*6PollFn*4poll* .text.*6Queues*6insert* .text.*6RawVec*4drop* .text.*6RawVec*8grow_one* .text.*6Reader*3new* .text.*6Reader*5names*
    .text.*6Reader*6schema* .text.*6Reader*8built_in* .text.*6Reader*9is_shared* .text.*6Result*6expect* .text.*6Result*9into_iter* .text.*6Rounds*3run* .text.*6Rounds*7run_one* .text.*6RwLock*7default*
    .text.*6Schema*10later_keys* .text.*6Schema*11header_line* .text.*6Schema*2is* .text.*6Schema*4base* .text.*6Schema*4keys* .text.*6Schema*6tables* .text.*6Server*11update_date* .text.*6Shadow*3new*
    .text.*6Shadow*4open* .text.*6Shared*8schedule* .text.*6Source*11get_raw_str* .text.*6Stderr*9write_all* .text.*6String*10write_char* .text.*6String*14slice_contains*
    .text.*6String*17equal_same_length* .text.*6String*2eq* .text.*6String*2ne* .text.*6String*3fmt* .text.*6String*4push* .text.*6String*5clone* .text.*6String*9write_str* .text.*6Thread*3new*
    .text.*6Values*4next* .text.*6VecMap*6insert* .text.*6accept*7handler* .text.*6access*5check* .text.*6advice*11parse_typed* .text.*6advice*5doubt* .text.*6binary*5check*
    .text.*6checks*13check_on_call* .text.*6checks*23add_summary_collections* .text.*6checks*5check* .text.*6concat* .text.*9lifecycle*10run_daemon* .text.*9lifecycle*12bind_control*
    .text.*9lifecycle*14accept_control* .text.*9lifecycle*7recover* .text.*6doctor*13file_problems* .text.*6doctor*4disk* .text.*6doctor*5modes* .text.*6doctor*8settings* .text.*6enable*3run*
    .text.*6fields*10put_varint* .text.*6format*12format_inner* .text.*6health*5check* .text.*6health*6review* .text.*6ingest*15show_durability* .text.*6ingest*21settle_unnamed_limits*
    .text.*6ingest*4ZONE* .text.*6ingest*5check* .text.*6ingest*6FILTER* .text.*6losses*8alarming* .text.*6memchr*12memchr_naive* .text.*6memchr*14memchr_aligned* .text.*6memchr*7memrchr*
    .text.*6modbus*5check* .text.*6notify*13notify_locked* .text.*6notify*4tell* .text.*6notify*6status* .text.*6parser*10subcommand* .text.*6parser*13without_verbs* .text.*6parser*14parse_document*
    .text.*6parser*8argument* .text.*6parser*9read_verb* .text.*6policy*13broker_policy* .text.*6queues*5check* .text.*6reader*6finish* .text.*6reader*8read_all* .text.*6record*9put_bytes*
    .text.*6routes*12collector_of* .text.*6schema*7schemas* .text.*6schema*8lay_over* .text.*6sha256*11compress256* .text.*6signal*11make_future* .text.*6string*15basic_unescaped*
    .text.*6string*19decode_basic_string* .text.*6synced*4sync* .text.*6to_vec* .text.*7Acquire*4drop* .text.*7Acquire*4poll* .text.*7Backend*14try_lock_range*
    .text.*7Backend*27refuse_after_failed_release* .text.*7Backend*3len* .text.*7Backend*4held* .text.*7Backend*4read* .text.*7Backend*5close* .text.*7Backend*5write* .text.*7Backend*7release*
    .text.*7Backend*7set_len* .text.*7Backend*7through* .text.*7Backend*9sync_data* .text.*7Backlog*15allocated_bytes* .text.*7Backlog*4open* .text.*7BanFile*9set_timer* .text.*7BufList*9remaining*
    .text.*7Builder*18new_current_thread* .text.*7Builder*5build* .text.*7ByteStr*3fmt* .text.*7CString*19__from_vec_unchecked* .text.*7Channel*10start_send* .text.*7Channel*3new* .text.*7Channel*4recv*
    .text.*7Command*10aliases_to* .text.*7Command*10get_styles* .text.*7Command*11__build_self* .text.*7Command*12arg_internal* .text.*7Command*14required_graph* .text.*7Command*15find_subcommand*
    .text.*7Command*17__build_subcommand* .text.*7Command*21__propagate_subcommand* .text.*7Command*3new* .text.*7Command*4find* .text.*7Command*5about* .text.*7Command*5index* .text.*7Command*5spawn*
    .text.*7Command*6output* .text.*7Command*9__do_parse* .text.*7Context*10park_yield* .text.*7Context*11set_current* .text.*7Context*13park_internal* .text.*7Context*3new* .text.*7Context*4park*
    .text.*7Context*5spawn* .text.*7DeValue*3get* .text.*7DeValue*6as_str* .text.*7Display*3fmt* .text.*7FlatMap*3get* .text.*7FlatMap*4next* .text.*7FlatMap*6insert* .text.*7FlatMap*9size_hint*
    .text.*7Flatten*4next* .text.*7Gateway*11peer_closed* .text.*7Gateway*12poll_timeout* .text.*7Gateway*12resume_links* .text.*7Gateway*14handle_timeout* .text.*7Gateway*14renew_deadline*
    .text.*7Gateway*15review_problems* .text.*7Gateway*16resume_congested* .text.*7Gateway*21publish_system_topics* .text.*7Gateway*3new* .text.*7Gateway*5close* .text.*7Gateway*5drain*
    .text.*7Gateway*6remove* .text.*7Gateway*7set_acl* .text.*7Gateway*9persisted* .text.*7Harness*8complete* .text.*7HashMap*12contains_key* .text.*7HashMap*3get* .text.*7HashMap*6insert*
    .text.*7HashMap*6remove* .text.*7HashMap*7get_mut* .text.*7HashSet*6extend* .text.*7IterMut*4next* .text.*7Journal*10write_slot* .text.*7Journal*6create* .text.*7Layered*13event_enabled*
    .text.*7Layered*14max_level_hint* .text.*7Layered*17register_callsite* .text.*7Layered*5event* .text.*7MKeyMap*4push* .text.*7NodeRef*11search_tree* .text.*7NodeRef*14find_key_index*
    .text.*7NodeRef*14last_leaf_edge* .text.*7NodeRef*16choose_parent_kv* .text.*7NodeRef*16push_with_handle* .text.*7NodeRef*20visit_nodes_in_order* .text.*7NodeRef*21deallocate_and_ascend*
    .text.*7NodeRef*22find_upper_bound_index* .text.*7NodeRef*29fix_right_border_of_plentiful* .text.*7NodeRef*4push* .text.*7NodeRef*6ascend* .text.*7NodeRef*8new_leaf* .text.*7Opening*5build*
    .text.*7Opening*7try_log* .text.*7Opening*9make_room* .text.*7OrEmpty*4show* .text.*7OrEmpty*8describe* .text.*7Overlay*4take* .text.*7Overlay*9rows_from* .text.*7PathBuf*2eq* .text.*7PathBuf*4sort*
    .text.*7PathBuf*5__push* .text.*7PathBuf*7type_id* .text.*7ReadDir*4fold* .text.*7ReadDir*4next* .text.*7Repeats*11clear_cache* .text.*7RngSeed*3new* .text.*7Service*18is_about_unchecked*
    .text.*7Service*3new* .text.*7Service*4list* .text.*7Service*4read* .text.*7Service*5check* .text.*7Service*7require* .text.*7Spanned*5clone* .text.*7Storage*16get_or_init_slow* .text.*7Storage*4KEYS*
    .text.*7Storage*7default* .text.*7Uplinks*4poll* .text.*7Uplinks*6status* .text.*7Uplinks*9configure* .text.*7Webhook*2eq* .text.*7Written*4text* .text.*7Written*6member*
    .text.*7___rustc*12___rust_alloc* .text.*7___rustc*14___rust_dealloc* .text.*7___rustc*14___rust_realloc* .text.*7compare* .text.*7context*5defer* .text.*7current*12init_current*
    .text.*7flatten*17and_then_or_clear* .text.*7gateway*3RUN* .text.*7insight*9status_of* .text.*7journal*10read_slots* .text.*7journal*15fill_with_zeros* .text.*7matches*
    .text.*7methods*15encode_utf8_raw* .text.*7methods*25encode_utf8_raw_unchecked* .text.*7notices*3log* .text.*7notices*7log_one* .text.*7process*11random_seed* .text.*7records*9put_stamp*
    .text.*7reserve*21do_reserve_and_handle* .text.*7timeout*10poll_delay* .text.*7try_map* .text.*7webhook*5check* .text.*8AnyValue*3new* .text.*8BTreeMap*12contains_key* .text.*8BTreeMap*2eq*
    .text.*8BTreeMap*3get* .text.*8BTreeMap*4drop* .text.*8BTreeMap*5entry* .text.*8BTreeMap*5range* .text.*8BTreeMap*6insert* .text.*8BTreeMap*6remove* .text.*8BTreeSet*16from_sorted_iter*
    .text.*8BTreeSet*8contains* .text.*8BtreeMut*14insert_inplace* .text.*8BtreeMut*14insert_reserve* .text.*8BtreeMut*17force_uncommitted* .text.*8BtreeMut*3get* .text.*8BtreeMut*5range*
    .text.*8BtreeMut*6insert* .text.*8Buffered*10poll_flush* .text.*8Buffered*17poll_read_from_io* .text.*8BytesMut*13reserve_inner* .text.*8BytesMut*4drop* .text.*8Database*10begin_read*
    .text.*8Database*14close_or_defer* .text.*8Database*16primary_verifies* .text.*8Database*16verify_checksums* .text.*8Database*16visit_freed_tree* .text.*8Database*23rebuild_allocator_state*
    .text.*8Database*25get_allocator_state_table* .text.*8Database*26persistent_savepoint_roots* .text.*8Database*26sync_persistent_savepoints* .text.*8Database*27load_synced_allocator_state*
    .text.*8Database*3new* .text.*8Database*5close* .text.*8FileDisk*10free_bytes* .text.*8FileDisk*11sync_folder* .text.*8FileDisk*17is_in_maintenance* .text.*8FileDisk*3new* .text.*8FileDisk*4list*
    .text.*8FileDisk*4open* .text.*8FileDisk*6remove* .text.*8FileDisk*6rename* .text.*8FilePath*4read* .text.*8FilePath*5apply* .text.*8Findings*8is_sound* .text.*8HttpDate*3fmt*
    .text.*8Identity*7default* .text.*8IntoIter*10dying_next* .text.*8IntoIter*32forget_allocation_drop_remaining* .text.*8IntoIter*4drop* .text.*8IntoIter*4next* .text.*8Ipv4Addr*3fmt*
    .text.*8LRUCache*10live_entry* .text.*8LRUCache*6insert* .text.*8LRUCache*6remove* .text.*8Listener*3key* .text.*8Listener*4KEYS* .text.*8Listener*5clone* .text.*8LocalSet*3new*
    .text.*8LocalSet*4tick* .text.*8LogState*16check_series_age* .text.*8OnceCell*10initialize* .text.*8OnceLock*10initialize* .text.*8Optional*4show* .text.*8PagePath*10with_child*
    .text.*8PageType*9from_page* .text.*8Position*4KEYS* .text.*8Presence*5leave* .text.*8Presence*7default* .text.*8RangeMut*11remove_next* .text.*8RangeMut*4park* .text.*8RangeMut*6settle*
    .text.*8RangeMut*8activate* .text.*8RangeMut*8seek_end* .text.*8RangeMut*9flush_end* .text.*8RawBtree*15verify_checksum* .text.*8RawBtree*22verify_checksum_helper* .text.*8RawTable*14reserve_rehash*
    .text.*8RawTable*4find* .text.*8ReadView*3get* .text.*8ReadView*6marker* .text.*8Readings*6retain* .text.*8Reloader*12take_signals* .text.*8Reloader*5watch* .text.*8RxFuture*9poll_recv*
    .text.*8Services*21put_captions_in_force* .text.*8Template*2eq* .text.*8Template*5clone* .text.*8Template*5parse* .text.*8Timespec*12sub_timespec* .text.*8Timespec*3now* .text.*8Topology*3new*
    .text.*8TypeName*10from_bytes* .text.*8VecDeque*4grow* .text.*8VecDeque*9shrink_to* .text.*8ban_file*4list* .text.*8batching*5check* .text.*8calendar*4show*
    .text.*8callsite*25rebuild_callsite_interest* .text.*8captions*5check* .text.*8converts*9from_utf8* .text.*8database*3put* .text.*8document*12descend_path* .text.*8document*12opt_dot_keys*
    .text.*8document*14opt_whitespace* .text.*8document*17on_expression_key* .text.*8document*18ws_comment_newline* .text.*8document*25on_expression_key_val_sep* .text.*8document*9on_scalar*
    .text.*8encoding*12written_keys* .text.*8exchange*6finish* .text.*8exchange*8names_in* .text.*8findings*4join* .text.*8gatewayd*4main* .text.*8init_get*10init_inner* .text.*8overview*14failing_routes*
    .text.*8overview*7summary* .text.*8recovery*15read_watermarks* .text.*8recovery*15recover_backlog* .text.*8recovery*4open* .text.*8relation*6covers* .text.*8settings*13needs_restart*
    .text.*8settings*17load_certificates* .text.*8spelling*7nearest* .text.*8topology*14check_topology* .text.*8topology*7declare* .text.*8try_fold*7flatten* .text.*8warnings*15futile_bindings*
    .text.*8warnings*8warnings* .text.*9Arguments*3fmt* .text.*9Arguments*6record* .text.*9BigNotify*14notify_waiters* .text.*9Callsites*16rebuild_interest* .text.*9Collector*10set_routes*
    .text.*9Collector*11set_layouts* .text.*9Collector*14forget_origins* .text.*9Collector*3new* .text.*9Component*2eq* .text.*9Conflicts*16gather_conflicts* .text.*9CursorMut*15splice_open_run*
    .text.*9CursorMut*16ensure_has_entry* .text.*9CursorMut*18close_current_leaf* .text.*9CursorMut*7seek_to* .text.*9Deadlines*7pop_due* .text.*9DirStream*4drop* .text.*9DropGuard*4drop*
    .text.*9Enumerate*4next* .text.*9Exchanges*6insert* .text.*9FilterMap*4next* .text.*9Formatter*12pad_integral* .text.*9Formatter*3pad* .text.*9HostWatch*12tell_gateway*
    .text.*9HostWatch*13changed_basis* .text.*9HostWatch*7refresh* .text.*9HttpState*12set_reloader* .text.*9Inherited*8position* .text.*9Listeners*11bind_socket* .text.*9Listeners*11set_waiting*
    .text.*9Listeners*5serve* .text.*9Listeners*6active* .text.*9Listeners*6commit* .text.*9Listeners*8announce* .text.*9Listeners*8bind_all* .text.*9LossWatch*8remember* .text.*9ParsedArg*8to_value*
    .text.*9Passwords*4feed* .text.*9Readiness*4drop* .text.*9Recovered*15recover_records* .text.*9Recovered*16recover_messages* .text.*9Recovered*17check_backlog_age* .text.*9Recovered*6finish*
    .text.*9Semaphore*13acquire_owned* .text.*9Semaphore*18add_permits_locked* .text.*9Signature*4read* .text.*9StderrRaw*9write_all* .text.*9StyledStr*4from* .text.*9SyncWaker*10disconnect*
    .text.*9SyncWaker*10unregister* .text.*9SyncWaker*6notify* .text.*9SyncWaker*8register* .text.*9TableTree*11list_tables* .text.*9TableTree*12count_tables* .text.*9TableTree*15visit_all_pages*
    .text.*9TableTree*16verify_checksums* .text.*9TableTree*17get_table_untyped* .text.*9TableTree*3new* .text.*9TableTree*9get_table* .text.*9TcpStream*13poll_shutdown* .text.*9TcpStream*9poll_read*
    .text.*9TopicName*5parse* .text.*9Transport*3new* .text.*9backtrace*28___rust_begin_short_backtrace* .text.*9crc32fast*4hash* .text.*9deadlines*5check* .text.*9ends_with*
    .text.*9handshake*14lower_priority* .text.*9lifecycle*15spawn_unchecked* .text.*9line_time*8warnings* .text.*9listeners*3log* .text.*9listeners*5check* .text.*9listeners*6accept*
    .text.*9listeners*9bind_port* .text.*9pclmulqdq*9calculate* .text.*9redb_page*11pages_below* .text.*9redb_page*11table_lists* .text.*9redb_page*9read_node* .text.*9rehearsal*11remove_copy*
    .text.*9smallsort*25insertion_sort_shift_left* .text.*9spawnhook*15run_spawn_hooks* .text.*9to_string* .text.*9validator*23gather_direct_conflicts*
  ) }
  .text.broker_store_and_forward : { *(
    .text.*10AnswerBody*10poll_frame* .text.*10BinaryHeap*3pop* .text.*10Collection*4KEYS* .text.*10Collection*9serialize* .text.*10Configured*9has_users* .text.*10Connection*11set_blocked*
    .text.*10Connection*15handle_in_turns* .text.*10Connection*15release_replies* .text.*10Connection*3owe* .text.*10Connection*3put* .text.*10Connection*4join* .text.*10Connection*4send*
    .text.*10Connection*4sent* .text.*10Connection*5leave* .text.*10Connection*7deliver* .text.*10Connection*8deadline* .text.*10Connection*9send_tune* .text.*10EncodedBuf*7advance*
    .text.*10Extensions*3get* .text.*10Extensions*6remove* .text.*10FarEndForm*4read* .text.*10FieldTable*4find* .text.*10FieldTable*4read* .text.*10FieldTable*5check* .text.*10FieldValue*5write*
    .text.*10FieldValue*7as_text* .text.*10HeaderName*10from_bytes* .text.*10HeaderName*6as_str* .text.*10Objections*7release* .text.*10Objections*8suspects* .text.*10Properties*6decode*
    .text.*10SecretForm*8describe* .text.*10SeenTopics*19note_with_more_room* .text.*10Serializer*13serialize_str* .text.*10SiteConfig*10batch_form* .text.*10StagingLog*11count_piece*
    .text.*10StagingLog*12take_entries* .text.*10StagingLog*5adopt* .text.*10StagingLog*7end_run* .text.*10TokioSleep*4poll* .text.*10TopicIndex*4walk* .text.*10TopicIndex*5prune*
    .text.*10TopicIndex*6remove* .text.*10connection*15poll_write_some* .text.*11Amqp091Link*11count_reply* .text.*11Amqp091Link*12poll_timeout* .text.*11Amqp091Link*4open* .text.*11Amqp091Link*5offer*
    .text.*11Amqp091Link*6answer* .text.*11Amqp091Link*7receive* .text.*11Annotations*4read* .text.*11LeafBuilder*11build_split* .text.*11LeafBuilder*3new* .text.*11LeafMutator*14remove_indices*
    .text.*11LeafMutator*6remove* .text.*11OwedReplies*4push* .text.*11QueueBounds*4KEYS* .text.*11QueueRecord*3put* .text.*11RawVecInner*13reserve_exact* .text.*11RuleService*11note_joined*
    .text.*11SeriesBatch*4push* .text.*11SeriesStore*10all_wanted* .text.*11SeriesStore*10drop_empty* .text.*11SeriesStore*10stream_end* .text.*11SeriesStore*11read_stream*
    .text.*11SeriesStore*12is_unchanged* .text.*11SeriesStore*12offsets_from* .text.*11SeriesStore*12push_reading* .text.*11SeriesStore*13review_limits* .text.*11SeriesStore*13snapshot_from*
    .text.*11SeriesStore*16extent_with_tail* .text.*11SeriesStore*17advance_retention* .text.*11SeriesStore*21record_unknown_limits* .text.*11SeriesStore*4page* .text.*11SeriesStore*4tail*
    .text.*11SeriesStore*5check* .text.*11SeriesStore*6charge* .text.*11SeriesStore*6forget* .text.*11ShortString*6as_str* .text.*11TopicFilter*6shared* .text.*11UplinkLines*4KEYS*
    .text.*11annotations*10read_texts* .text.*11annotations*12unless_empty* .text.*11annotations*9put_texts* .text.*11declaration*8one_line* .text.*11field_table*4long* .text.*11field_table*5value*
    .text.*11futile_keys*8table_of* .text.*11futile_keys*9of_uplink* .text.*11socket_path*9unix_peer* .text.*12Deserializer*12parse_number* .text.*12Deserializer*13parse_integer*
    .text.*12Deserializer*15deserialize_any* .text.*12Deserializer*7end_map* .text.*12GenericShunt*4next* .text.*12LeafAccessor*11value_range* .text.*12LeafAccessor*15offset_of_value*
    .text.*12MutateHelper*18build_branch_nodes* .text.*12MutateHelper*20replace_branch_child* .text.*12MutateHelper*23finalize_branch_builder* .text.*12MutateHelper*24build_replacement_leaves*
    .text.*12MutateHelper*25build_leaf_except_indexes* .text.*12MutateHelper*27apply_child_deletion_result* .text.*12NamedContext*10plan_spool* .text.*12NamedContext*11enter_spool*
    .text.*12NamedContext*11offer_spool* .text.*12NamedContext*12create_named* .text.*12NamedContext*12insert_named* .text.*12NamedContext*12room_to_bind* .text.*12NamedContext*13unbind_within*
    .text.*12NamedContext*14create_durable* .text.*12NamedContext*16open_spool_queue* .text.*12NamedContext*17configure_segment* .text.*12NamedContext*17keep_spool_bounds*
    .text.*12NamedContext*18write_spool_record* .text.*12OutputBuffer*10close_tail* .text.*12OutputBuffer*13append_shared* .text.*12OutputBuffer*13grow_if_small* .text.*12OutputBuffer*6append*
    .text.*12OutputBuffer*6slices* .text.*12OutputBuffer*7advance* .text.*12PathAndQuery*11from_shared* .text.*12PropertyList*6number* .text.*12QueueContext*7deliver* .text.*12SeriesServer*11read_stream*
    .text.*12SeriesWorker*13report_damage* .text.*12SeriesWorker*6handle* .text.*12SeriesWorker*6report* .text.*12UplinkStatus*9serialize* .text.*12cold_returns*8entry_of*
    .text.*12cold_returns*9expiry_at* .text.*13BranchBuilder*10into_parts* .text.*13BranchBuilder*10push_child* .text.*13BranchBuilder*11build_split* .text.*13BranchBuilder*3new*
    .text.*13BranchBuilder*8push_all* .text.*13BranchBuilder*8push_key* .text.*13BranchMutator*3new* .text.*13ClientSockets*7receive* .text.*13ClientSockets*8try_send* .text.*13KeyClassifier*9visit_str*
    .text.*13OccupiedEntry*9remove_kv* .text.*13PageAllocator*16conditional_free* .text.*13PageAllocator*4free* .text.*13ReadOnlyTable*5range* .text.*13SeriesCaption*5field* .text.*13SplitInternal*4next*
    .text.*13SplitInternal*7get_end* .text.*13SplitInternal*9next_back* .text.*13line_protocol*12url_checksum* .text.*13next_key_seed*12has_next_key* .text.*14BacklogContext*10adopt_rows*
    .text.*14BacklogContext*12begun_chunks* .text.*14BacklogContext*12request_rows* .text.*14BacklogContext*18drop_oldest_chunks* .text.*14ConnectionTask*10poll_write* .text.*14ConnectionTask*3run*
    .text.*14ConnectionTask*6report* .text.*14ConnectionTask*9poll_read* .text.*14QueueArguments*4flag* .text.*14QueueArguments*4text* .text.*14QueueArguments*6number*
    .text.*14RangeInclusive*14spec_try_rfold* .text.*14SessionContext*12index_filter* .text.*14SessionContext*12open_session* .text.*14SessionContext*12replay_slice*
    .text.*14SessionContext*13charge_filter* .text.*14SessionContext*14unindex_filter* .text.*14SessionContext*3end* .text.*14SessionContext*6assign* .text.*14SessionContext*6detach*
    .text.*14SessionContext*7discard* .text.*14SessionContext*9take_over* .text.*14StandardHeader*10from_bytes* .text.*14content_header*14encode_content* .text.*14content_header*17encode_properties*
    .text.*14content_header*21encode_content_header* .text.*14spool_accounts*18oldest_received_at* .text.*15BasicProperties*6decode* .text.*15PagedCachedFile*21flush_lowest_priority*
    .text.*15gatewayd_uplink*10spool_plan* .text.*15gatewayd_uplink*12unconfigured* .text.*16BalancingContext*15bulk_steal_left* .text.*16BalancingContext*16bulk_steal_right*
    .text.*16BalancingContext*8do_merge* .text.*16ConnectionString*2of* .text.*16ConnectionString*3get* .text.*16OwnedEntryBuffer*16extend_from_leaf* .text.*16OwnedEntryBuffer*22extend_from_leaf_range*
    .text.*16OwnedEntryBuffer*9push_back* .text.*16UnpersistedState*5claim* .text.*17FieldTableBuilder*4push* .text.*19format_shortest_opt*14round_and_weed* .text.*20eq_ignore_ascii_case*
    .text.*20write_to_zmij_buffer* .text.*2de*10from_trait* .text.*3Arc*8make_mut* .text.*3Box*4from* .text.*3Box*5clone* .text.*3End*3fmt* .text.*3Log*5apply* .text.*3Pos*9from_elem* .text.*3Rev*4fold*
    .text.*3Run*3put* .text.*3Uri*11from_shared* .text.*3Url*12is_websocket* .text.*3Url*14bracketed_host* .text.*3Url*18parse_after_scheme* .text.*3Url*2eq* .text.*3Url*3fmt* .text.*3Url*5clone*
    .text.*3Url*5parse* .text.*3Url*5place* .text.*3Url*7is_http* .text.*3Url*8is_azure* .text.*3Url*9to_string* .text.*3Vec*16into_boxed_slice* .text.*3Vec*8push_mut* .text.*3Vec*9serialize*
    .text.*3all*4call* .text.*3api*6answer* .text.*3api*6status* .text.*3log*7guarded* .text.*3map*15hash_elem_using* .text.*3raw*7dealloc* .text.*3str*10split_once* .text.*3str*11rsplit_once*
    .text.*3str*18to_ascii_lowercase* .text.*3str*20eq_ignore_ascii_case* .text.*3str*5parse* .text.*3str*5split* .text.*3str*7replace* .text.*3url*14unescaped_text* .text.*3url*9unescaped*
    .text.*3vec*9from_elem* .text.*4Cold*10leave_open* .text.*4Cold*10take_chunk* .text.*4Cold*12insert_chunk* .text.*4Cold*5begun* .text.*4Cold*7waiting* .text.*4Conn*10write_head* .text.*4Feed*4trim*
    .text.*4Feed*8readings* .text.*4Held*8in_chunk* .text.*4Held*8shown_by* .text.*4Item*11outgoing_in* .text.*4Item*18add_common_headers* .text.*4Iter*3nth* .text.*4Iter*4fold* .text.*4Iter*8try_fold*
    .text.*4Node*12three_valued* .text.*4Node*4test* .text.*4Node*5clone* .text.*4Open*5write* .text.*4Open*8next_key* .text.*4Page*11of_readings* .text.*4Path*2of* .text.*4Path*3fmt* .text.*4Path*5clone*
    .text.*4Path*5parse* .text.*4Path*7find_in* .text.*4Plan*14data_of_births* .text.*4Plan*3new* .text.*4Plan*9topic_for* .text.*4Rule*12output_topic* .text.*4Rule*3new* .text.*4Rule*4KEYS*
    .text.*4Rule*4kind* .text.*4Rule*4read* .text.*4Rule*4save* .text.*4Rule*5clone* .text.*4Rule*6due_ms* .text.*4Rule*7advance* .text.*4Rule*7default* .text.*4Rule*9configure* .text.*4Size*4show*
    .text.*4Size*8describe* .text.*4Step*4emit* .text.*4Step*6admits* .text.*4Step*6record* .text.*4Step*9topic_for* .text.*4Tail*12records_from* .text.*4Text*10mark_whole*
    .text.*4Text*17hide_quoted_lines* .text.*4Text*3new* .text.*4Text*4read* .text.*4Text*4rest* .text.*4Time*4show* .text.*4Time*8describe* .text.*4Tune*5write* .text.*4Turn*7publish*
    .text.*4View*12certificates* .text.*4View*14traffic_totals* .text.*4Walk*3new* .text.*4Walk*4peek* .text.*4Walk*4skip* .text.*4Walk*5value* .text.*4Walk*6scalar* .text.*4Walk*7advance*
    .text.*4Walk*7restart* .text.*4Walk*8position* .text.*4Walk*8unopened* .text.*4__fmt* .text.*4avx2*18match_uri_vectored* .text.*4avx2*27match_header_value_vectored* .text.*4char*8to_digit*
    .text.*4dial*12resolve_host* .text.*4dial*7connect* .text.*4dial*7resolve* .text.*4dial*8describe* .text.*4glob*7matches* .text.*4http*14has_login_form* .text.*4join* .text.*4json*10put_quoted*
    .text.*4memo*10put_option* .text.*4memo*10put_origin* .text.*4memo*10put_signed* .text.*4name*9parse_hdr* .text.*4plan*8may_move* .text.*4plan*9fields_of* .text.*4read*
    .text.*4role*21record_header_indices* .text.*4room*5flush* .text.*4rows*11put_settled* .text.*4rows*13put_taker_set* .text.*4rows*14put_difference* .text.*4rule*8identity*
    .text.*4wake*19wake_by_ref_arc_raw* .text.*4wire*14put_properties* .text.*4xxh3*5mix32* .text.*4zmij*10to_decimal* .text.*5Audit*6record* .text.*5Bands*4show* .text.*5Bands*8describe*
    .text.*5Batch*4KEYS* .text.*5Bound*3all* .text.*5Btree*11last_helper* .text.*5Bytes*15copy_from_slice* .text.*5Bytes*4from* .text.*5Bytes*5slice* .text.*5Bytes*9slice_ref*
    .text.*5Chain*16is_read_vectored* .text.*5Chain*9size_hint* .text.*5Check*12has_any_tags* .text.*5Check*9made_tags* .text.*5Chunk*10read_slots* .text.*5Chunk*12count_memory*
    .text.*5Chunk*20forget_former_takers* .text.*5Chunk*7payload* .text.*5Chunk*7rows_in* .text.*5Chunk*7summary* .text.*5Chunk*8of_slots* .text.*5Count*4show* .text.*5Drain*4drop* .text.*5Drain*4next*
    .text.*5Error*3fmt* .text.*5Files*8apply_in* .text.*5Frame*6method* .text.*5GetOk*5write* .text.*5Known*5clear* .text.*5Merge*3new* .text.*5Named*10set_policy* .text.*5Named*11pop_expired*
    .text.*5Named*3new* .text.*5Named*3pop* .text.*5Named*4push* .text.*5Parts*10record_str* .text.*5Parts*10record_u64* .text.*5Query*5takes* .text.*5Queue*10pop_oldest* .text.*5Queue*11awaits_rows*
    .text.*5Queue*11cold_expiry* .text.*5Queue*11offer_named* .text.*5Queue*11owed_copies* .text.*5Queue*12expired_part* .text.*5Queue*12part_changed* .text.*5Queue*12send_waiting*
    .text.*5Queue*13lendable_part* .text.*5Queue*13offer_session* .text.*5Queue*13put_in_flight* .text.*5Queue*14dispatch_named* .text.*5Queue*14find_unsettled* .text.*5Queue*14settle_durable*
    .text.*5Queue*15judge_read_rows* .text.*5Queue*15set_front_timer* .text.*5Queue*15settle_delivery* .text.*5Queue*16go_on_after_read* .text.*5Queue*16handed_out_order* .text.*5Queue*16move_behind_cold*
    .text.*5Queue*16names_keys_twice* .text.*5Queue*16unload_cold_rows* .text.*5Queue*17keep_ready_bounds* .text.*5Queue*17level_running_low* .text.*5Queue*18expire_heads_until*
    .text.*5Queue*18settled_below_mark* .text.*5Queue*19close_empty_regions* .text.*5Queue*3end* .text.*5Queue*5taken* .text.*5Queue*6resend* .text.*5Queue*7advance* .text.*5Queue*7collect*
    .text.*5Queue*7entries* .text.*5Queue*7fetched* .text.*5Queue*7part_of* .text.*5Queue*8returned* .text.*5Queue*9redeliver* .text.*5Queue*9send_once* .text.*5Queue*9set_timer* .text.*5Queue*9want_rows*
    .text.*5Range*9next_back* .text.*5Reply*3put* .text.*5Route*2of* .text.*5Route*7tags_of* .text.*5Rules*4work* .text.*5Rules*6alarms* .text.*5Share*4show* .text.*5Share*8describe* .text.*5Start*5write*
    .text.*5Store*11fetch_chunk* .text.*5Store*14change_backlog* .text.*5Table*3get* .text.*5Table*4find* .text.*5Table*5place* .text.*5Table*5range* .text.*5Table*7get_mut* .text.*5Taken*6gather*
    .text.*5Texts*2of* .text.*5Texts*6number* .text.*5Value*2eq* .text.*5Value*3fmt* .text.*5Value*6number* .text.*5Value*9serialize* .text.*5Watch*4text* .text.*5Watch*7message* .text.*5Watch*8document*
    .text.*5batch*5group* .text.*5bytes*12shared_clone* .text.*5bytes*12static_clone* .text.*5bytes*17shallow_clone_vec* .text.*5bytes*20promotable_even_drop* .text.*5bytes*21promotable_even_clone*
    .text.*5chain*17and_then_or_clear* .text.*5chunk*10pack_parts* .text.*5chunk*3crc* .text.*5chunk*4head* .text.*5chunk*4pack* .text.*5chunk*6within* .text.*5drift*4sort* .text.*5entry*9make_room*
    .text.*5float*32float_to_decimal_common_shortest* .text.*5forms*6SOURCE* .text.*5forms*9CONDITION* .text.*5frame*10put_header* .text.*5frame*17encode_body_frame* .text.*5grisu*19format_shortest_opt*
    .text.*5index*16into_slice_range* .text.*5index*5range* .text.*5known*10in_payload* .text.*5lists*13refresh_rates* .text.*5merge*14compare_groups* .text.*5parse*16try_parse_digits*
    .text.*5pivot*11median3_rec* .text.*5table*6key_of* .text.*5units*13show_duration* .text.*5write*4text* .text.*6Alarms*12begin_review* .text.*6Alarms*12note_entered* .text.*6Alarms*3add*
    .text.*6Alarms*4tell* .text.*6Alarms*6change* .text.*6Alarms*8document* .text.*6Bounds*3put* .text.*6Broker*10open_spool* .text.*6Broker*11awaits_rows* .text.*6Broker*12backlog_read*
    .text.*6Broker*12is_congested* .text.*6Broker*12match_queues* .text.*6Broker*13begin_segment* .text.*6Broker*13may_subscribe* .text.*6Broker*14end_connection* .text.*6Broker*14spool_receipts*
    .text.*6Broker*15backlog_changed* .text.*6Broker*15memos_are_below* .text.*6Broker*15open_session_as* .text.*6Broker*15release_publish* .text.*6Broker*15settle_readings*
    .text.*6Broker*16may_publish_once* .text.*6Broker*16parking_has_room* .text.*6Broker*17publish_once_from* .text.*6Broker*17publish_uncounted* .text.*6Broker*17settle_deliveries* .text.*6Broker*3get*
    .text.*6Broker*4bind* .text.*6Broker*5route* .text.*6Broker*6attach* .text.*6Broker*6get_as* .text.*6Broker*6retain* .text.*6Broker*7take_in* .text.*6Broker*8in_named* .text.*6Broker*8put_memo*
    .text.*6Broker*9hold_memo* .text.*6Broker*9save_time* .text.*6Broker*9subscribe* .text.*6Change*10add_packed* .text.*6Change*10keep_bytes* .text.*6Change*11keep_bounds* .text.*6Change*11store_tails*
    .text.*6Change*12remove_chunk* .text.*6Change*16collection_bytes* .text.*6Change*18take_chunks_before* .text.*6Change*4pack* .text.*6Change*5index* .text.*6Change*5merge* .text.*6Change*9marks_mut*
    .text.*6Change*9state_mut* .text.*6Cloned*4next* .text.*6Column*10of_numbers* .text.*6Column*4read* .text.*6Column*5write* .text.*6Cursor*11take_before* .text.*6Cursor*4fill* .text.*6Cursor*4park*
    .text.*6FarEnd*2of* .text.*6Filter*5count* .text.*6FromFn*4next* .text.*6FromFn*8try_fold* .text.*6KeySet*6insert* .text.*6Layout*2of* .text.*6Ledger*10push_delta* .text.*6Ledger*7release*
    .text.*6Ledger*8unretain* .text.*6Ledger*9add_taker* .text.*6Limits*10set_record* .text.*6Limits*6wanted* .text.*6Limits*7cutoffs* .text.*6Method*10from_bytes* .text.*6Method*2id*
    .text.*6Method*4read* .text.*6Method*6encode* .text.*6Nested*4show* .text.*6Nested*8describe* .text.*6Object*6member* .text.*6Object*7default* .text.*6OnCall*4KEYS* .text.*6OpenOk*5write*
    .text.*6Option*11map_or_else* .text.*6Option*9serialize* .text.*6Origin*11partial_cmp* .text.*6Origin*5clone* .text.*6Parcel*2of* .text.*6Parcel*5offer* .text.*6Parser*3all* .text.*6Parser*3new*
    .text.*6Parser*3not* .text.*6Parser*4take* .text.*6Parser*4test* .text.*6Parser*5chain* .text.*6Parser*5value* .text.*6Parser*6factor* .text.*6Parser*6finish* .text.*6Parser*6joined*
    .text.*6Parser*7operand* .text.*6Parser*7product* .text.*6Policy*15queue_policy_of* .text.*6Queues*11queue_facts* .text.*6Queues*13spool_account* .text.*6Queues*16is_parking_queue*
    .text.*6Queues*17set_aside_segment* .text.*6Queues*6remove* .text.*6Queues*8crowding* .text.*6Reader*12long_integer* .text.*6Reader*18reach_next_reading* .text.*6Reader*4save* .text.*6Reader*5bytes*
    .text.*6Reader*5judge* .text.*6Reader*6due_ms* .text.*6Reader*6string* .text.*6Reader*7require* .text.*6Reader*8together* .text.*6Reader*9integer32* .text.*6Reason*3fmt* .text.*6Reason*3new*
    .text.*6Region*11insert_kept* .text.*6Region*7advance* .text.*6Region*7entries* .text.*6Report*10is_written* .text.*6Report*10refuse_set* .text.*6Result*9is_ok_and* .text.*6Sender*12disconnected*
    .text.*6Sender*14release_unsent* .text.*6Sender*14stage_gathered* .text.*6Sender*17await_settlements* .text.*6Sender*4send* .text.*6Sender*5flush* .text.*6Sender*7release* .text.*6Sender*8answered*
    .text.*6Sender*8patience* .text.*6Sender*8try_send* .text.*6Sender*9give_back* .text.*6Sender*9in_flight* .text.*6Server*11can_chunked* .text.*6Server*5parse* .text.*6Server*6encode*
    .text.*6Server*8recv_msg* .text.*6Shared*15has_passed_here* .text.*6Shared*6shaped* .text.*6Shared*9open_link* .text.*6Shares*2of* .text.*6Source*2eq* .text.*6Staged*12newest_dated*
    .text.*6Stamps*10push_parts* .text.*6Stamps*13with_capacity* .text.*6Stored*3put* .text.*6Stored*6decode* .text.*6String*10clone_from* .text.*6String*15from_utf8_lossy* .text.*6String*3add*
    .text.*6String*9from_iter* .text.*6Tables*6remove* .text.*6Tables*7size_of* .text.*6Topics*12intersection* .text.*6Topics*2of* .text.*6Topics*6filter* .text.*6TuneOk*5write*
    .text.*6Uplink*13parking_queue* .text.*6Uplink*2eq* .text.*6Uplink*4KEYS* .text.*6Uplink*5clone* .text.*6Uplink*5login* .text.*6Uplink*6filled* .text.*6Uplink*7default* .text.*6Uplink*9shown_url*
    .text.*6Uplink*9templates* .text.*6access*12bearer_token* .text.*6alarms*8is_alarm* .text.*6alarms*9of_parcel* .text.*6blocks*4read* .text.*6checks*12check_topics* .text.*6checks*16retention_needed*
    .text.*6checks*9is_header* .text.*6events*6record* .text.*6filter*11filter_fold* .text.*6filter*15filter_try_fold* .text.*6method*9encode_as* .text.*6parcel*8find_key* .text.*6queues*12named_bounds*
    .text.*6reason*10secrets_of* .text.*6recent*8bytes_of* .text.*6record* .text.*6record*11put_message* .text.*6record*12put_optional* .text.*6record*12read_message* .text.*6rights*11may_publish*
    .text.*6rights*15may_dead_letter* .text.*6rights*7may_use* .text.*6rights*8may_bind* .text.*6routes*5watch* .text.*6stable*14driftsort_main* .text.*6staged*4rows* .text.*6status*4span*
    .text.*6status*5owned* .text.*6stream*13is_collection* .text.*6suback*8put_head* .text.*6topics*10relayed_by* .text.*6topics*16has_payload_tags* .text.*6topics*16is_written_topic*
    .text.*6topics*6inputs* .text.*6topics*7outputs* .text.*7Backlog*6commit* .text.*7Backlog*6insert* .text.*7Backlog*6settle* .text.*7Backlog*8try_open* .text.*7Backlog*9create_as*
    .text.*7Backlog*9make_open* .text.*7Backoff*4KEYS* .text.*7Channel*10settle_all* .text.*7Channel*12handle_queue* .text.*7Channel*13queue_for_use* .text.*7Channel*14handle_settled*
    .text.*7Channel*21handle_confirm_select* .text.*7Channel*5close* .text.*7Channel*5route* .text.*7Channel*6finish* .text.*7Channel*6handle* .text.*7Channel*7confirm* .text.*7Channel*7options*
    .text.*7Channel*8declared* .text.*7Charges*3new* .text.*7Declare*5write* .text.*7Encoder*12set_template* .text.*7Encoder*14encode_and_end* .text.*7Endings*6remove* .text.*7Gateway*10keep_input*
    .text.*7Gateway*10mark_dirty* .text.*7Gateway*11handle_kept* .text.*7Gateway*11note_joined* .text.*7Gateway*12take_samples* .text.*7Gateway*13handle_frames* .text.*7Gateway*14handle_or_keep*
    .text.*7Gateway*14handle_packets* .text.*7Gateway*14release_frames* .text.*7Gateway*15release_packets* .text.*7Gateway*16follow_amqp_step* .text.*7Gateway*3end* .text.*7Gateway*4sent*
    .text.*7Gateway*5serve* .text.*7Machine*11save_alarms* .text.*7Machine*11take_events* .text.*7Machine*12state_figure* .text.*7Machine*14announce_state* .text.*7Machine*4fail* .text.*7Machine*4poll*
    .text.*7Machine*5state* .text.*7Machine*6status* .text.*7Message*14note_publisher* .text.*7Message*5clone* .text.*7Message*6charge* .text.*7NodeRef*31fix_node_and_affected_ancestors*
    .text.*7Numbers*5scale* .text.*7Numbers*9exception* .text.*7Operand*5clone* .text.*7Operand*5value* .text.*7Operand*7is_code* .text.*7OrEmpty*5apply* .text.*7Overlay*6delete* .text.*7Overlay*6remove*
    .text.*7Payload*2of* .text.*7Problem*5clone* .text.*7Publish*5write* .text.*7Publish*6decode* .text.*7Request*36parse_with_config_and_uninit_headers* .text.*7Samples*4take*
    .text.*7Session*14find_free_tags* .text.*7Sources*4stop* .text.*7StartOk*5write* .text.*7StrRead*9parse_str* .text.*7Streams*10note_queue* .text.*7Streams*12ask_for_page*
    .text.*7Streams*12request_page* .text.*7Streams*16wait_for_records* .text.*7Streams*4step* .text.*7Streams*6extend* .text.*7Streams*6follow* .text.*7Streams*9join_feed* .text.*7Streams*9pass_page*
    .text.*7Streams*9take_news* .text.*7Tagging*8checksum* .text.*7Tagging*8own_tags* .text.*7UrlForm*4read* .text.*7UrlForm*4show* .text.*7Webhook*12read_secrets* .text.*7Webhook*4KEYS*
    .text.*7Written*4item* .text.*7Written*7private* .text.*7___rustc*19___rust_alloc_zeroed* .text.*7amqp091*11fingerprint* .text.*7backlog*8envelope* .text.*7binding*7bind_to*
    .text.*7charges*11queue_bytes* .text.*7connack*15encode_connack5* .text.*7connect*20check_authentication* .text.*7flt2dec*17digits_to_dec_str* .text.*7headers*14te_is_trailers*
    .text.*7interop*18amqp091_properties* .text.*7message*11is_reserved* .text.*7message*15swap_separators* .text.*7message*5shown* .text.*7message*6device* .text.*7message*8sentence*
    .text.*7numbers*13write_decimal* .text.*7numbers*15read_exceptions* .text.*7packing*7rows_of* .text.*7packing*8short_id* .text.*7percent*17decoded_leniently* .text.*7percent*7decoded*
    .text.*7problem*13with_remedies* .text.*7publish*11encode_head* .text.*7request*4call* .text.*7request*4find* .text.*7runtime*18match_uri_vectored* .text.*7streams*5fetch* .text.*7uplinks*9open_link*
    .text.*8BTreeMap*27bulk_build_from_sorted_iter* .text.*8BTreeMap*5clone* .text.*8Batching*4KEYS* .text.*8Bookmark*2of* .text.*8Bookmark*3put* .text.*8BtreeMut*6remove* .text.*8BytesMut*6freeze*
    .text.*8BytesMut*8split_to* .text.*8Captions*2of* .text.*8ChunkRef*15partition_point* .text.*8Compound*15serialize_entry* .text.*8Compound*15serialize_field* .text.*8Compound*3end*
    .text.*8Downlink*4KEYS* .text.*8Downlink*7default* .text.*8Exchange*12remove_route* .text.*8FieldRef*3fmt* .text.*8FieldRef*5parse* .text.*8FieldRef*5value* .text.*8Formulas*4show*
    .text.*8Formulas*8describe* .text.*8HttpLink*11unsubscribe* .text.*8HttpLink*12poll_timeout* .text.*8IntoIter*8try_fold* .text.*8LocalKey*4with* .text.*8OnceCell*8try_init* .text.*8Position*4read*
    .text.*8Readings*14forget_dropped* .text.*8Receiver*12disconnected* .text.*8Receiver*4poll* .text.*8Registry*3add* .text.*8Registry*9set_state* .text.*8Required*5apply* .text.*8Required*8describe*
    .text.*8Response*4json* .text.*8Retained*12has_room_for* .text.*8Retained*13forget_expiry* .text.*8Retained*3set* .text.*8Schedule*6due_ms* .text.*8Schedule*6update* .text.*8Schedule*7replace*
    .text.*8Shortest*5offer* .text.*8Shortest*8try_form* .text.*8Timeline*6age_of* .text.*8VecDeque*13push_back_mut* .text.*8VecDeque*14spec_from_iter* .text.*8VecDeque*15make_contiguous*
    .text.*8VecDeque*15partition_point* .text.*8VecDeque*6append* .text.*8VecDeque*7reserve* .text.*8VecDeque*8truncate* .text.*8VecDeque*9wrap_copy* .text.*8WriteBuf*10can_buffer*
    .text.*8WriteBuf*15chunks_vectored* .text.*8WriteBuf*6buffer* .text.*8WriteBuf*7advance* .text.*8adoption*10take_front* .text.*8adoption*9keep_rest* .text.*8baseline*14update_4_to_15*
    .text.*8captions*15name_with_group* .text.*8contains* .text.*8database*10last_entry* .text.*8database*6remove* .text.*8delivery*8send_got* .text.*8document*11split_along* .text.*8document*5check*
    .text.*8document*5split* .text.*8document*6string* .text.*8document*8split_as* .text.*8foldhash*15hash_bytes_long* .text.*8for_each*4call* .text.*8from_str* .text.*8httparse*13parse_version*
    .text.*8httparse*25parse_headers_iter_uninit* .text.*8integers*3put* .text.*8integers*4read* .text.*8overview*10difference* .text.*8overview*6record* .text.*8overview*9increases*
    .text.*8readings*4lend* .text.*8registry*8put_name* .text.*8relation*12matches_text* .text.*8relation*17literal_beginning* .text.*8response*12with_headers* .text.*8response*5whole*
    .text.*8settings*18with_urls_of_files* .text.*8unstable*7ipnsort* .text.*9Assembler*4push* .text.*9Collector*17origin_of_message* .text.*9Collector*4note* .text.*9Condition*10judge_with*
    .text.*9Condition*5judge* .text.*9Condition*5parse* .text.*9Connector*10disconnect* .text.*9Connector*5close* .text.*9CursorMut*16flush_insert_run* .text.*9CursorMut*19remove_next_discard*
    .text.*9CursorMut*21step_to_adjacent_leaf* .text.*9CursorMut*6finish* .text.*9CursorMut*9peek_next* .text.*9DeclareOk*5write* .text.*9Enumerate*4find* .text.*9Exchanges*4bind* .text.*9Exchanges*4find*
    .text.*9Followers*6follow* .text.*9Followers*9next_page* .text.*9Formatter*19pad_formatted_parts* .text.*9Formatter*21write_formatted_parts* .text.*9Formatter*9write_fmt*
    .text.*9HeaderMap*10value_iter* .text.*9HeaderMap*11try_insert2* .text.*9HeaderMap*15try_reserve_one* .text.*9HeaderMap*3get* .text.*9HeaderMap*6append* .text.*9HeaderMap*7get_all*
    .text.*9HeaderMap*7reserve* .text.*9HttpState*8reloader* .text.*9InsertRun*8next_key* .text.*9MapAccess*10next_value* .text.*9MapAccess*13next_key_seed* .text.*9Protocols*13first_arrival*
    .text.*9Protocols*4text* .text.*9Selection*3new* .text.*9Selection*7matches* .text.*9SentUnits*4note* .text.*9Signature*6of_tag* .text.*9SkipWhile*3nth* .text.*9SliceRead*14skip_to_escape*
    .text.*9TcpStream*10poll_flush* .text.*9TcpStream*12connect_addr* .text.*9TcpStream*18try_write_vectored* .text.*9TcpStream*19poll_write_vectored* .text.*9TcpStream*9try_write*
    .text.*9Transport*4send* .text.*9Transport*5clone* .text.*9Transport*5reply* .text.*9Transport*8send_ack* .text.*9ValueIter*4next* .text.*9arguments*15check_new_queue* .text.*9arguments*8in_order*
    .text.*9bytes_mut*13shared_v_drop* .text.*9bytes_mut*14shared_v_clone* .text.*9collector*9origin_of* .text.*9connector*13backoff_pause* .text.*9connector*9printable* .text.*9forwarded*5apply*
    .text.*9handshake*11credentials* .text.*9quicksort*9quicksort* .text.*9signature*4bits* .text.*9smallsort*12sort4_stable* .text.*9smallsort*12sort8_stable* .text.*9sparkplug*7data_of*
    .text.*9subscribe*5entry* .text.*9tokenizer*10path_bytes* .text.*9tokenizer*11token_bytes*
  ) }
} INSERT AFTER .text;
