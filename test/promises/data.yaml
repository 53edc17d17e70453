docs/blocks/queue.md:
  limits:
    'After three failures': 'src/messaging/queues/queue.test.ts: keeps it with the dead after three times'
    'for ten minutes from adding it': 'src/messaging/queues/queue-jobs.test.ts: while the job is there and for ten minutes, not longer'
    'a queue holds 10,000 jobs': 'src/messaging/queues/queue-jobs.test.ts: waits while the queue is full'
    'each have up to 992 KiB': 'src/messaging/limits.test.ts: takes data of just under 992 KiB'
    'That is noticed within 10 s': 'src/messaging/limits.test.ts: gives the jobs of a dead worker to others within 10 s'
    'Another takes over within 10 s': 'src/messaging/queues/queue-service.ts: ttl: ''10s'''
    'follow the new time within a second': 'src/messaging/queues/dispatcher-term.ts: upkeepMs = 1_000'
docs/blocks/bullmq.md:
  limits:
    'up to 992 KiB': 'src/messaging/limits.test.ts: takes data of just under 992 KiB'
    'go to others after 30 s | after 10 s': 'src/messaging/limits.test.ts: gives the jobs of a dead worker to others within 10 s'
    'in parts of up to 25 jobs': 'src/bullmq/job-writer.ts: txnOperationsMax / 5'
docs/blocks/rabbitmq.md:
  limits:
    'priorities from 0 to 255': 'src/messaging/bridges/rabbit-message.test.ts: its priority fits into a byte'
    'comes again within ten minutes': 'src/messaging/queues/queue-jobs.test.ts: for ten minutes, not longer'
docs/blocks/bus.md:
  limits:
    'buffer of 1,000 messages': 'src/messaging/limits.test.ts: keeps 1,000 messages for a handler'
    '(`messagesMax`) and 64 MiB': 'src/messaging/bus/inbox.ts: bytesMax = 64 * 1024 * 1024'
    'at most 32 queues': 'src/messaging/limits.test.ts: fills 32 queues from one exchange'
    'and 1,000 bindings': 'src/messaging/bus/exchange-record.ts: bindingsMax = 1_000'
    'For 10 s, requests that go to it': 'src/messaging/bus/repliers.ts: ttl = ''10s'''
    'about 1 MB': 'src/messaging/limits.test.ts: refuses a message of more than a value of the store'
docs/blocks/topics.md:
  limits:
    '1 (default) to 100': 'src/messaging/limits.test.ts: have 1 to 100 partitions'
    'A message has at most 1 MB': 'src/messaging/limits.test.ts: take a message of 1 MB'
    'When 128 MiB wait': 'src/messaging/topics/topic.test.ts: beyond its buffer it fails with overloaded'
    'two reads of each partition': 'src/messaging/topics/topic.test.ts: a slow loop holds two reads of a partition'
    'about 32 MiB': 'src/messaging/topics/partition-reader.ts: sharedBytes = 16 * 1024 * 1024'
    'gives up after 30 s': 'src/messaging/topics/partition-reader.ts: finiteOutageMs = 30_000'
docs/blocks/topic-operations.md:
  limits:
    'It shows 4 KiB of each value': 'src/messaging/topics/topic-operations.test.ts: any value is shown, within bounds'
    'open for five seconds or more': 'src/messaging/topics/topic-operations.test.ts: an open transaction is shown once it holds readers up'
docs/blocks/topic-storage.md:
  limits:
    'segment files of 32 MiB': 'src/engines/log/partition-host.ts: segmentBytes = 32 * 1024 * 1024'
    '100 in a topic': 'src/messaging/limits.test.ts: have 1 to 100 partitions'
    '1,000 in all': 'src/engines/cluster/groups/group-descriptor.ts: groupsMax = 1_000'
    'one append | 1 MB': 'src/messaging/limits.test.ts: take a message of 1 MB'
    'the last 10,000': 'src/models/log/partition-model.test.ts: forgets the producer that has been silent longest'
    'open transactions in a partition | 1,000': 'src/models/log/partition-model.test.ts: bounds the open transactions'
    'every 10 s': 'src/engines/log/partition-host.ts: options.upkeepMs ?? 10_000'
    'after five minutes': 'src/engines/log/partition-upkeep.ts: openRoundsMax = 30'
    'stays for a day': 'src/engines/log/compaction.ts: tombstoneMs = 24 * 60 * 60_000'
    'less than 256 MiB': 'src/replication/storage/node-storage.ts: spaceLowBytes ?? 4 * segmentBytes'
    'less than a tenth of its time': 'src/engines/log/read-pacer.test.ts: get less than a tenth of a busy node'
docs/blocks/consumer-groups.md:
  limits:
    'After `handOverTimeout` it moves anyway': 'src/messaging/topics/consumer.test.ts: a stuck handler delays a hand-over for a bounded time'
docs/blocks/exactly-once.md:
  limits:
    '30 runs at most': 'src/messaging/limits.test.ts: a transaction whose keys keep changing runs 30 times'
    'reads up to 125 keys': 'src/messaging/limits.test.ts: a transaction reads 125 keys'
    'writes as many': 'src/messaging/topics/transactions.test.ts: refuses too many keys'
    'publishes up to 16 MiB': 'src/messaging/limits.test.ts: publishes no more than 16 MiB'
    'holds readers up for about 10 s': 'src/messaging/topics/transaction-writer.ts: ttlMs = 10_000'
docs/blocks/event-sourcing.md:
  limits:
    'again, for 5 s': 'src/messaging/events/event-store.ts: timeoutMs = 5_000'
    'last 100 events': 'src/messaging/limits.test.ts: knows the id of a command for 100 events'
    'at most 512 KiB': 'src/messaging/limits.test.ts: takes an append of just under 512 KiB'
    'may read 124 keys': 'src/messaging/limits.test.ts: lets a projection read 124 keys'
docs/blocks/change-feeds.md:
  limits:
    'more than 999,000 bytes': 'src/messaging/feeds/feeds.test.ts: stops at a value that no message can hold'
docs/blocks/streams.md:
  limits:
    'state passes 8 MiB': 'src/streams/streams.test.ts: but may have 8388608'
    'an event 900 kB': 'src/streams/streams.test.ts: but may have 900000 at a keyBy'
    'at most this far past': 'src/streams/streams.test.ts: one event from the far future does not make all others late'
docs/blocks/stream-jobs.md:
  limits:
    'at most 100 instances': 'src/streams/streams.test.ts: a job at most 100'
    '8 MiB behind it': 'src/streams/streams.test.ts: a slow operator holds its source up'
docs/blocks/cache.md:
  limits:
    'nothing older than `maxStale`': 'src/cache/cache.test.ts: serves no value from before for longer than maxStale'
    'one of 1,000 attempts': 'src/cache/write-behind.ts: attempts: 1_000'
    'larger than 1 MiB': 'src/cache/cache.test.ts: a value of more than 1 MiB is returned'
docs/blocks/memory-cache.md:
  limits:
    'At most 16,777,215 entries': 'src/cache/memory/memory-cache.ts: entriesLimit = 2 ** 24 - 1'
  figures:
    'An entry takes 73 bytes': 'npm run bench -- cache-size'
docs/blocks/replicated-cache.md:
  limits:
    'for 1 s at most': 'src/cache/replicated/replicated-cache.ts: timeout = 1_000'
    'Keys have at most 1,024 bytes': 'src/cache/replicated/replicated-cache.test.ts: refuses what it may not be given'
    'values 256 KiB as JSON': 'src/cache/replicated/replicated-cache.test.ts: refuses what it may not be given'
    '100,000; 64 MiB': 'src/cache/replicated/replicated-cache.test.ts: makes room by dropping the oldest writes'
docs/blocks/http-cache.md:
  limits:
    'at most 16 for one URL': 'src/cache/http/http-cache.test.ts: keeps 16 responses of one URL'
    '(`bodyBytesMax`) | 1 MiB': 'src/cache/http/http-cache.test.ts: sends a long response whole, which is not kept'
    '700 KiB with `cache`': 'src/cache/http/shared-pages.test.ts: a response that a store cannot hold is sent and not kept'
    'without `cache` | 64 MiB': 'src/cache/http/http-cache.ts: bytesMax: 64 * 1024 * 1024'
    '(`loadWait`) | 10 s': 'src/cache/http/http-cache.test.ts: that never answers does not stop the page'
docs/blocks/files.md:
  limits:
    'Up to 120 files': 'src/files/files.test.ts: small files share a blob and a transaction'
    'of at most 256 KiB': 'src/files/file-service.ts: mebibyte / 4'
    'and 8 MiB together': 'src/files/file-service.ts: Math.min(blockBytes, 8 * mebibyte)'
    'Deleted bytes stay 10 minutes': 'src/files/files.test.ts: a reader keeps its version while deleted bytes are kept'
    'holds 2 GiB by default': 'src/engines/core/store-admission.ts: quotaBytes: 2 * 1024 ** 3'
    'up to 32 names of 255 characters': 'src/files/limits.test.ts: a path has up to 32 names'
    'at most 1 GiB': 'src/files/file-service.ts: readBytesMax = 1024 * mebibyte'
    'up to 10,000 pieces': 'src/files/namespace.ts: extentsMax = 10_000'
    'Appends of up to 8 MiB': 'src/files/file-writes.ts: joinedMin = 8'
  figures:
    'about 430 bytes in the store': 'src/files/limits.test.ts: a small file counts about 430 bytes'
docs/blocks/file-operations.md:
  limits:
    'tried eight times': 'src/cli/files/tree-copy.ts: attemptsMax = 8'
    '8 large uploads': 'src/node/http/files/content-routes.test.ts: uploads are bounded'
    '128 large downloads': 'src/node/http/files/content-routes.ts: TransferRoom(''downloads'', 512 * mebibyte, 4 * mebibyte)'
    'stalls for 2 minutes': 'src/node/http/files/content-routes.ts: stalledMs = 120_000'
    'a writer after 5 to 10': 'src/node/http/request-body.ts: bodyMs = 300_000'
docs/blocks/file-backups.md:
  limits:
    'go on deleting after a minute': 'src/engines/cluster/backup/backup-calls.ts: backupIdleMs = 60_000'
    'they do after an hour': 'src/engines/cluster/backup/backup-blocks.test.ts: the hold of a backup whose node has died ends after an hour'
docs/blocks/block-storage.md:
  limits:
    'a multiple of 64 KiB': 'src/engines/cluster/blobs/block-settings.ts: blockBytes: [chunkBytes, 64 * mebibyte]'
    'holds a tenth more': 'src/engines/cluster/blobs/place-blocks.ts: imbalanceMax = 0.1'
    'a block of 4 MiB or more': 'src/engines/cluster/blobs/place-blocks.ts: codedBytesMin = 4 * 1024 * 1024'
    'any six are enough': 'src/engines/cluster/blobs/cluster-blobs.test.ts: is read with any three of its nine nodes down'
    'stands still for an hour': 'src/engines/cluster/blobs/cluster-blobs.test.ts: keeps its files however long it waits within the hour'
    'a week old': 'src/engines/cluster/blobs/abandoned-writes.ts: uploadAgeMsMax = 7 * 24 * hourMs'
    'for a day after `raiseFence`': 'src/engines/cluster/blobs/abandoned-writes.ts: fenceAgeMsMax = 24 * hourMs'
    'Fewer than two nodes': 'src/engines/cluster/blobs/cluster-blobs.test.ts: is refused with fewer than two that have room'
    'less than 512 MiB is free': 'src/engines/cluster/blobs/block-duties.ts: blocksReserved = 4'
docs/blocks/tasks.md:
  limits:
    'the last 32,768 characters': 'src/node/compute/run-command.ts: keptChars = 32 * 1024'
    'killed 2 s later': 'src/compute/workers/machine.ts: graceMs = 2_000'
    'five times a second': 'src/node/compute/warden.ts: lookMs = 200'
    'within 10 s (`ttl`)': 'src/compute/workers/worker.ts: options.ttl ?? ''10s'''
    'JSON of up to 512 KiB': 'src/compute/limits.test.ts: inputs, results and checkpoints have up to 512 KiB'
    'about 100,000 tasks': 'src/compute/task-board.ts: tasksMax = 100_000'
docs/blocks/deployed-services.md:
  limits:
    '`input` of up to 64 KiB': 'src/compute/limits.test.ts: an input of up to 64 KiB'
    '(up to 1,000)': 'src/compute/limits.test.ts: a service has up to 1,000 instances'
    'stayed low for a minute': 'src/compute/compute-timing.test.ts: up at once, down after the cooldown'
    'has run for 5 s': 'src/compute/compute-timing.test.ts: is replaced one instance at a time'
    'up to 30 s': 'src/compute/scheduling/upkeep.ts: maxMs: 30_000'
docs/blocks/map-reduce.md:
  limits:
    'up to 64 KiB': 'src/compute/limits.test.ts: 64 KiB of params'
    'up to 256 reduce tasks': 'src/compute/limits.test.ts: a job has up to 256 partitions'
    'up to 2,000 map tasks': 'src/compute/limits.test.ts: a job has up to 2,000 map tasks'
    'beyond a quarter of it': 'src/compute/workers/worker.ts: keptShare = 0.25'
    'removed after 30 s': 'src/compute/map-reduce/map-reduce.test.ts: leaves no tasks or data behind when its caller dies'
    'over 4 million characters': 'src/compute/map-reduce/map-reduce.test.ts: may have at most'
