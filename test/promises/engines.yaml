docs/blocks/store.md:
  limits:
    'key | 1 to 4,096 bytes': 'src/store/limits.test.ts: the longest key'
    'value; transaction | 1 MiB; 2 MiB': 'src/store/limits.test.ts: the largest transaction'
    'operations in each branch | 128; 128': 'src/store/limits.test.ts: the most operations'
    'time of a lease | 100 ms to 365 days': 'src/store/limits.test.ts: the longest lease'
    'renews up to 1,000 in one call': 'src/store/limits.test.ts: the most renewals'
    'reads of a transaction | 8 MiB': 'src/models/store/store-model.test.ts: a range is cut at the bytes of a reply'
    'At 1.5 times the limit': 'src/engines/core/history-policy.test.ts: by number: compacts when half as many more'
    '80 % of the quota, if history is over 10 % of it': 'src/engines/core/history-policy.test.ts: by size: a store that is nearly full'
    'A store may hold 2 GiB': 'src/engines/core/store-admission.ts: quotaBytes: 2 * 1024 ** 3'
    'the least is 16 MiB': 'src/engines/core/store-admission.ts: quotaBytesMin = 16 * 1024 * 1024'
    '(`leasesMax`) | 200,000; at most 1,000,000': 'src/engines/core/store-admission.ts: leasesMax: 200_000'
    '(`keysPerLeaseMax`) | 10,000; at most 1,000,000': 'src/engines/core/store-admission.ts: keysPerLeaseMax: 10_000'
    'watchers of a copy; of a connection | 100,000': 'src/engines/core/watch-hub.ts: watchersMax = 100_000'
    'of a connection | 100,000; 10,000': 'src/engines/cluster/serving/client-session.ts: watchersMax = 10_000'
    '10,000 or 16 MiB in a client': 'src/engines/core/watch-stream.test.ts: tells its source to wait at the bound'
    '1 MiB in a node': 'src/engines/cluster/serving/client-session.ts: watchBytesMax = 1024 * 1024'
    'of a session | 4,096 or 64 MiB': 'src/models/store/limits.ts: sessionRepliesMax: 4_096'
    'kept replies in all | 10,000; 256 MiB': 'src/models/store/limits.ts: sessionsMax: 10_000'
docs/blocks/local.md:
  limits:
    'Up to 50,000 commands or 64 MiB': 'src/replication/group-shell.ts: waitingProposalsMax ?? 50_000'
    'and 100,000 reads': 'src/replication/group-shell.ts: readersMax ?? 100_000'
docs/blocks/client.md:
  limits:
    'After 2 s without an answer': 'src/engines/cluster/client/call.ts: attemptTimeoutMs = 2_000'
    '20,000 open requests to each node': 'src/engines/cluster/rpc-connection.ts: requestsMax = 20_000'
docs/blocks/blobs.md:
  limits:
    'text of 1 to 1,024 bytes': 'src/testing/conformance/blob-cases/calls.ts: keys and attributes have a limit in bytes'
    'Attributes have at most 2,048 bytes': 'src/testing/conformance/blob-cases/calls.ts: keys and attributes have a limit in bytes'
    'at most 10,000 parts': 'src/testing/conformance/blob-cases/calls.ts: blobLimits.partsMax + 1'
    'gives up to 1,000 keys': 'src/testing/conformance/blob-cases/calls.ts: blobLimits.listedMax + 1'
    '(fencing.md) for a day': 'src/engines/blobs/folder/folder-faults.test.ts: keep a fence for a day'
    'less than 256 MiB free': 'src/engines/blobs/folder/blob-folder.ts: spaceLowBytes = 256 * 1024 * 1024'
docs/engines/README.md:
  limits:
    '| local, cluster, Redis | 4 KiB | 1 MiB | 2 MiB, 128 operations | 100 ms |': 'test/engine-pages.test.ts: the tables of the engines are what the engines declare'
    'a lease ends late by at most': 'test/engine-pages.test.ts: the tables of the engines are what the engines declare'
    'deletes their keys within a second': 'src/engines/polling/upkeep.test.ts: do not put the upkeep off'
    'The last 25,000 to about 37,500 revisions': 'src/engines/core/history-policy.ts: keepRevisions = 25_000'
  figures:
    'puts a second, 1 caller': npm run bench -- engines
docs/engines/etcd.md:
  limits:
    'Whole seconds, rounded up': 'src/engines/etcd/etcd-leases.ts: Math.ceil(ttlMs / 1_000)'
    '| 1,440 KiB': 'src/engines/etcd/etcd-capabilities.ts: txnBytesMax: 1_440 * 1024'
    '64 MiB, then `too-large`': "src/engines/etcd/endpoint.ts: 'grpc.max_receive_message_length': 64 * 1024 * 1024"
    '20,000 or 256 MiB': 'src/engines/etcd/calls.ts: callsMax = 20_000'
    'After 10,000 unread events or 16 MiB': 'src/engines/core/watch-stream.test.ts: tells its source to wait at the bound'
    'After 2 s, reads and new calls': 'src/engines/etcd/calls.ts: silenceMs = 2_000'
    'within about 8 s': 'src/engines/etcd/etcd-watch.ts: idleMsMax = 2_500'
docs/engines/postgres.md:
  limits:
    'up to 6 for each client': 'src/engines/postgres/options.ts: connectionsMax = 6'
    '3 more if a thread': 'src/engines/postgres/renewal-thread.ts: connectionsMax = 3'
    'Your own pool needs at least 3': 'test/conformance/postgres-engine.test.ts: refuses a pool in which calls would wait'
    'A key has at most 2,048 bytes': 'test/conformance/postgres-engine.test.ts: takes keys of 2,048 bytes'
    'up to 10,000 watches': 'src/engines/polling/watch-feed.ts: watchesMax = 10_000'
    'Up to 20,000 writes or 256 MiB': 'src/engines/polling/batch-queue.ts: waitingMax = 20_000'
    'up to a second late': 'src/engines/polling/watch-feed.ts: pollMs = 1_000'
docs/engines/redis.md:
  limits:
    'one transaction deletes | 10,000': 'test/conformance/redis-engine.test.ts: bounds what one transaction deletes'
    'in a transaction returns | 10,000': 'src/engines/redis/scripts/reading.ts: shownMax, walkedMax = 10000, 100000'
    '100,000 revisions': 'src/engines/redis/scripts/reading.ts: shownMax, walkedMax = 10000, 100000'
    'leases | 10,000; 200,000': 'src/engines/redis/scripts/writing.ts: deletedMax, leasesMax, leaseKeysMax = 10000, 200000, 10000'
    'single keys | 10,000': 'src/engines/polling/watch-feed.ts: watchesMax = 10_000'
    '20,000 or 256 MiB': 'src/engines/polling/batch-queue.ts: waitingMax = 20_000'
    'at most 5 s early': 'src/engines/redis/scripts/prelude.ts: silentMsMax, backMsMax = 5000, 100'
    'within about a minute': 'src/engines/polling/upkeep.ts: historyMs = 30_000'
docs/engines/nats.md:
  limits:
    '`max_payload` of at least 320 KiB': 'test/conformance/nats-engine.test.ts: refuses a server whose messages are too small'
    '1 (default), 3 or 5': 'src/engines/nats/nats-options.ts: [1, 3, 5].includes(replicas)'
    'The quota is 512 MiB': 'src/engines/nats/store-copy.ts: defaultQuotaBytes = 512 * 1024 * 1024'
    '`max_payload` less 33 KiB': 'src/engines/nats/nats-capabilities.ts: formBytes = 32 * 1024'
    '10,000 or 64 MiB for each client': 'src/engines/nats/log-writer.ts: queuedItemsMax = 10_000'
    'every 10,000 messages or 64 MiB': 'src/engines/nats/snapshot-keeper.ts: snapshotMessages: 10_000'
    'for more than 3 s': 'src/engines/nats/lease-timer.ts: stallMsMax = 3_000'
docs/engines/topics.md:
  limits:
    'the last 10,000 producers': 'src/engines/redis/topics/topic-scripts.ts: producersMax = 10_000'
    'about a minute late at most': 'src/engines/server-log/retention-upkeep.ts: everyMs = { min: 100, max: 60_000 }'
    'yes, within two minutes': 'src/engines/nats/topics/topic-streams.ts: duplicateWindowNs = 120e9'
docs/engines/kafka.md:
  limits:
    'At most 1,024': 'src/engines/kafka/kafka-cluster.ts: linksMax = 1_024'
    'idle ones close after 30 s': 'src/engines/kafka/kafka-cluster.ts: idleMsMax = 30_000'
    'a transaction was open for 30 s': 'src/engines/kafka/kafka-writer.ts: transactionTimeoutMs = 30_000'
docs/engines/s3.md:
  limits:
    'of at most 512 bytes': 'src/engines/s3/s3-options.ts: prefixBytesMax = 512'
    'parts of 8 MiB, three at a time': 'test/conformance/blobs-s3.test.ts: take no more of an endless stream'
    'at most 78 GiB': 'src/engines/s3/s3-write.ts: parts.length === blobLimits.partsMax'
    'has at most 64 MiB': 'src/engines/s3/s3-write.ts: heldBytesMax = 64 * mebibyte'
    'at least 5 MiB': 'src/engines/s3/open-s3.ts: partBytesMin: 5 * 1024 * 1024'
    'tried up to four times': 'src/engines/s3/s3-bucket.ts: attemptsMax = 4'
