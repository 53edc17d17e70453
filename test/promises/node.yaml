docs/package.md:
  limits:
    'loads under 2 MB of code': 'test/installed/loading.test.ts: in its own process loads raft'
    'It adds under 5 MB': 'test/installed/bundles.test.ts: a lock brings no node and no simulator'
docs/kubernetes.md:
  limits:
    '1, 3 or 5. A later change is refused': 'deploy/helm/althing/templates/statefulset.yaml: althing/founders: {{ int .Values.replicas | quote }}'
    'keeps the newest 28': 'deploy/helm/althing/values.yaml: keep: 28'
docs/systemd.md:
  limits:
    'starts again after five seconds': 'deploy/systemd/althing.service: RestartSec=5'
    'keeps the newest 28': 'deploy/systemd/althing-backup.service: BACKUP_KEEP=28'
docs/blocks/http-api.md:
  limits:
    'a value; a transaction | 1 MiB': 'src/node/http/http-api.test.ts: a value over the limit is refused'
    '1 MiB; 4 MiB': 'src/node/http/store/txn-routes.ts: bodyBytesMax = 2 * storeLimits.txnBytesMax'
    'with 2 MiB of keys and values': 'src/node/http/limits.test.ts: a transaction has at most 2 MiB'
    'a page of keys | 10,000 keys': 'src/node/http/limits.test.ts: a page has at most 10,000 keys'
    '10,000 keys, 8 MiB': 'src/contracts/store.ts: rangeReplyBytesMax: 8 * 1024 * 1024'
    '100,000 keys searched': 'src/node/http/store/key-search.test.ts: a search for what is rare ends at its bound'
    '`timeout` up to 60 s': 'src/node/http/limits.test.ts: a call takes at most 60 s'
    'at a node | 256': 'src/node/http/http-server.ts: streamsMax = 256'
    '256; 256': 'src/node/http/access/caller-stores.ts: callersMax = 256'
    'connections of a node | 2,048': 'src/node/http/http-server.ts: connectionsMax = 2_048'
docs/blocks/etcd-api.md:
  limits:
    'A key has over 4 KiB': 'src/contracts/store.ts: keyBytesMax: 4 * 1024'
    'a value over 1 MiB': 'src/contracts/store.ts: valueBytesMax: 1024 * 1024'
    'over 8 MiB of `prev_kv`': 'src/contracts/store.ts: rangeReplyBytesMax: 8 * 1024 * 1024'
    'over 128 operations or comparisons': 'src/contracts/store.ts: txnOperationsMax: 128'
    'One range has over 256 MiB': 'src/node/front-doors/etcd/ranges.ts: rangeBytesMax = 256 * 1024 * 1024'
    'longer than 365 days': 'src/contracts/store.ts: leaseTtlMsMax: 365 * 86_400_000'
    'one of the 2^44': 'src/node/front-doors/etcd/lease-ids.ts: assignedCount = 2n ** 44n'
    'reports every 5 seconds': 'src/node/front-doors/etcd/etcd-watcher.ts: progressMs = 5_000'
    'the last 10,000 ended leases': 'src/node/front-doors/etcd/lease-ids.ts: endedMax = 10_000'
    'open calls | 10,000': 'src/node/front-doors/etcd/grpc/grpc-server.ts: callsPerConnectionMax = 10_000'
    'unsent replies | 256 MiB': 'src/node/front-doors/etcd/grpc/grpc-server.ts: unsentBytesMax = 256 * mebibyte'
    'watches of one stream | 100,000': 'src/node/front-doors/etcd/watch-service.ts: watchersMax = 100_000'
    'a request | 2 MiB': 'src/node/front-doors/etcd/etcd-door.ts: messageBytesMax = 2 * 1024 * 1024'
    'metadata of a call | 16 KiB': 'src/node/front-doors/etcd/grpc/http2/http2-connection.ts: headerListBytesMax = 16 * 1024'
    '20,000 at once; then 1,000 a second': 'src/node/front-doors/etcd/grpc/http2/flood-guard.ts: pointsMax = 20_000'
    'ping | 30 s': 'src/node/front-doors/etcd/grpc/http2/http2-connection.test.ts: the server pings every 30 s'
  figures:
    'The other 155 pass': npm run etcd3-suite -- ../etcd3
docs/blocks/etcd-administration.md:
  limits:
    '8 to 1,024 bytes': 'src/access/passwords.ts: bytes < passwordBytesMin || bytes > passwordBytesMax'
    'Up to 64 letters': 'src/access/records.ts: [A-Za-z0-9][A-Za-z0-9._@-]{0,63}'
    'lasts 12 hours': 'src/node/front-doors/etcd/sign-in-tokens.ts: tokenLifeMs = 12 * 3_600_000'
    'after 16 restarts': 'src/node/front-doors/etcd/sign-in-tokens.ts: keysPerNode = 16'
docs/blocks/front-doors.md:
  limits:
    'connections | 10,000': 'src/node/front-doors/door-listener.ts: connectionsMax = 10_000'
    '1,024 at a time': 'src/world/network.ts: handshakesMax = 1_024'
    '5 s each': 'src/world/transport-security.ts: handshakeMsMax = 5_000'
    'in use at a time | 256': 'src/node/http/access/caller-stores.ts: callersMax = 256'
docs/blocks/zookeeper-protocol.md:
  limits:
    'between 2 seconds and 10 minutes': 'src/node/front-doors/zookeeper/sessions.test.ts: gets a timeout within bounds'
    'up to 2 seconds after that timeout': 'src/node/front-doors/zookeeper/session.ts: Math.min(2_000, Math.ceil(timeoutMs / 3))'
    'After 2.5 seconds without a leader': 'src/node/front-doors/zookeeper/zookeeper-door.ts: leaderlessMsMax = 2_500'
    'Up to 24 pipelined writes': 'src/node/front-doors/zookeeper/write-runs.ts: runLengthMax = 24'
    '1,000,000 watches': 'src/node/front-doors/zookeeper/watch-table.ts: watchesMax = 1_000_000'
    'returns at most 16 MiB': 'src/node/front-doors/zookeeper/requests.ts: multiReadBytesMax = 16 * 1024 * 1024'
    'A request over 1,025 KiB': 'src/node/front-doors/zookeeper/inbox.ts: requestBytesMax = 1024 * 1024 + 1024'
    '32 MiB of events unread': 'src/node/front-doors/zookeeper/outbox.ts: eventBacklogBytesMax = 32 * 1024 * 1024'
  figures:
    '| 469 | pass': npm run kazoo
docs/blocks/zookeeper-mapping.md:
  limits:
    'A path over 1,000 names': 'src/coordination/tree/tree-path.ts: depthMax = 1_000'
    '4,000 bytes when percent-encoded': 'src/node/front-doors/zookeeper/znodes.test.ts: paths, data and multis go as far'
    'Data of 1 MiB or more': 'src/node/front-doors/zookeeper/znodes.test.ts: paths, data and multis go as far'
    'about 60 creations': 'src/node/front-doors/zookeeper/znodes.test.ts: paths, data and multis go as far'
    'once a minute': 'src/node/front-doors/zookeeper/znodes.ts: sweepMs = 60_000'
docs/blocks/migrate-from-zookeeper.md:
  limits:
    'a node has 1 MiB of data or more': 'src/node/zookeeper-source/zookeeper-migration.test.ts: stops it with its path'
    'a path of over 4,000 bytes': 'src/coordination/tree/tree-path.ts: encodedBytesMax = 4_000'
    'for a minute later on': 'src/migration/patiently.ts: patienceMs = 60_000'
docs/blocks/dns.md:
  limits:
    'may be kept for 5 s': 'src/node/dns/dns-server.ts: ttlS: 5'
    'up to 512 bytes, or 1,232 with EDNS': 'src/node/dns/dns-rfc.test.ts: that is too long for UDP is cut'
    'up to 1,000 instances': 'src/node/dns/dns-answer.ts: instancesMax = 1_000'
    '128 TCP connections': 'src/node/dns/dns-server.ts: connectionsMax = 128'
    'after 10 silent seconds': 'src/node/dns/dns-server.ts: idleMs = 10_000'
docs/blocks/s3-endpoint.md:
  limits:
    'Clocks may differ by 15 minutes': 'src/node/s3/s3-endpoint.test.ts: takes only what is signed, and in time'
    'at most 31 names, each of at most 255 characters': 'src/node/s3/s3-endpoint.test.ts: takes keys and metadata up to their limits'
    'over 1,024 bytes': 'src/node/s3/s3-endpoint.test.ts: takes keys and metadata up to their limits'
    'Metadata has at most 2 KiB': 'src/node/s3/s3-endpoint.test.ts: takes keys and metadata up to their limits'
    'It looks every hour': 'src/node/s3/old-uploads.ts: everyMs = 3_600_000'
    'takes 1,024 connections': 'src/node/s3/s3-endpoint.ts: connectionsMax = 1_024'
    'after 5 silent minutes': 'src/node/s3/s3-endpoint.ts: idleMs = 300_000'
docs/blocks/alerts.md:
  limits:
    'up to 14 earlier days': 'src/observe/alerts/alert-judge.test.ts: remembers no more than two weeks'
    'until it has seen 7 days': 'src/observe/alerts/alert-judge.test.ts: is quiet until it has seen a week'
    'with 2xx within 5 s': 'src/node/observe/alerts/alert-webhook.ts: timeoutMs = 5_000'
    'after 10 s, then after pauses that grow to five minutes': 'src/node/observe/alerts/alert-watch.test.ts: is asked again after 1, 2, 4'
    'for an hour, if it has ended meanwhile': 'src/node/observe/alerts/alert-watch.ts: newsMs = 3_600_000'
    'Nodes judge every 10 s': 'src/node/observe/alerts/alert-watch.ts: everyMsDefault = 10_000'
    'At most 200 rules': 'src/node/observe/alerts/alert-settings.ts: rulesMax = 200'
    '100 alerts a rule': 'src/observe/alerts/alert-readings.ts: groupsMax = 100'
    '1,000 alerts': 'src/observe/alerts/alert-judge.test.ts: alerts are bounded'
    '1,000 silences': 'src/node/observe/alerts/alert-book.ts: silencesMax = 1_000'
    'of up to 30 days': 'src/node/observe/alerts/alert-watch.test.ts: a silence of %j is refused'
    'kept for a week': 'src/observe/alerts/alert-judge.test.ts: is forgotten after a week'
docs/blocks/shutdown.md:
  limits:
    'Idle connections get one more second': 'src/node/shutdown/server-drain.ts: idleMs = 1_000'
    'after half of the remaining grace time': 'src/node/shutdown/shutdown-steps.ts: this.#leftMs / 2'
    'Closing may take 4 s more': 'src/node/shutdown/shutdown-steps.ts: closeMs = 2_000'
    'it is ended a second later': 'src/node/shutdown/shutdown.ts: exitMs = 1_000'
    'within a second of the first is ignored': 'src/node/shutdown/shutdown.ts: repeatMs = 1_000'
