docs/comparison.md:
  limits:
    '128 comparisons, 128 operations': 'src/models/store/store-model.test.ts: a refused transaction changes'
    '[1 MiB](': 'src/engines/core/store-admission.test.ts: requests over a tighter'
  figures:
    '| puts/s, 1 client |': 'npm run bench -- store --peer etcd'
    '| killed leader to next write |': 'npm run bench -- store --peer etcd'
    '| locks/s, 1 client |': 'npm run bench -- lock'
    'When 16 clients want the same lock': 'npm run bench -- lock'
docs/platforms.md:
  limits:
    'Node.js 20.19 or later': 'package.json: "node": ">=20.19.0"'
    'A path of any length works': 'src/world/node-world.test.ts: also under a long path'
    'has 68 bytes or more': 'src/world/folder-lock.ts: + nameBytesMax < pathBytesMax'
    '`--drain`, 10 s at most': 'src/cli/cluster/run-node.ts: time to hand over leaderships'', ''10s'''
docs/sizing.md:
  limits:
    'at most about 37,500 revisions': 'src/engines/core/history-policy.ts: revisionsKept >= keepRevisions * 1.5'
    'The default limit is 2 GiB': 'src/engines/core/store-admission.ts: quotaBytes: 2 * 1024 ** 3'
    'which takes up to 64 MiB': 'src/replication/group-shell.ts: options.snapshotBytes ?? 64 * 1024 * 1024'
    'at most to 256 MiB': 'src/replication/group-snapshots.ts: stretchMax = 4'
    'below 256 MiB the node refuses growth': 'src/replication/storage/node-storage.ts: spaceLowBytes ?? 4 * segmentBytes'
    'clients of a node | 10,000': 'src/engines/cluster/serving/cluster-server.ts: clientsMax = 10_000'
    'watchers of a store on a node | 100,000': 'src/engines/core/watch-hub.ts: watchersMax = 100_000'
    'leases of a store | 200,000': 'src/engines/core/store-admission.ts: leasesMax: 200_000'
    'groups of a cluster | 1,000': 'src/engines/cluster/groups/group-descriptor.ts: groupsMax = 1_000'
  figures:
    'takes 180 bytes of heap': 'npm run bench -- memory'
    'about 20 s for a million keys': 'npm run bench -- restart'
docs/blocks/cluster.md:
  limits:
    'within 1.5 s of its return': 'src/engines/cluster/cluster.test.ts: writes go on within one and a half election timeouts'
    'clients of a node | 10,000': 'src/engines/cluster/serving/cluster-server.ts: clientsMax = 10_000'
    '1,024 that have not greeted (5 s)': 'src/engines/cluster/limits.test.ts: 1,024 callers may wait five seconds'
    'watches of a connection | 10,000': 'src/engines/cluster/limits.test.ts: a connection has 10,000 watches'
    '50,000 or 64 MiB': 'src/replication/group-shell.test.ts: commands waiting to enter the log'
    '64 MiB; 100,000': 'src/replication/group-shell.test.ts: readers that wait'
    'under way | 20,000': 'src/engines/cluster/rpc-connection.ts: requestsMax = 20_000'
    'to the leader | 10,000': 'src/engines/cluster/serving/leader-link.ts: waitingMax = 10_000'
    'its watches pause at 1 MiB': 'src/engines/cluster/serving/client-session.ts: watchBytesMax = 1024 * 1024'
    'it is disconnected at 64 MiB': 'src/engines/cluster/serving/client-session.ts: queuedBytesMax = 64 * 1024 * 1024'
docs/blocks/groups.md:
  limits:
    'at most 1,000 groups': 'src/engines/cluster/groups/group-descriptor.ts: groupsMax = 1_000'
    'nine at most': 'src/engines/cluster/limits.test.ts: a group has nine copies at most'
    'give or take one': 'src/engines/cluster/groups/plan-groups.test.ts: each sharded store is even by itself'
    'about four copies at a time': 'src/engines/cluster/groups/plan-groups.test.ts: several copies move at a time'
docs/blocks/operations.md:
  limits:
    'a learner is behind after 5 min': 'src/node/diagnosis/learner-findings.ts: catchUpMsMax = 5 * 60_000'
    'a voter by 10,000 entries': 'src/node/diagnosis/cluster-findings.ts: lagEntriesMax = 10_000'
    'more than 5 leader changes in an hour': 'src/node/diagnosis/cluster-findings.ts: leaderChangesMax = 5'
    '0.5 s apart': 'src/node/diagnosis/diagnose.test.ts: warns of clocks that disagree'
    'a durable write takes 10 ms (p99) | 100 ms': 'src/node/diagnosis/diagnose.test.ts: tells slow disks and event loops'
    'p99 delay from 50 ms | a stall of 0.5 s': 'src/node/diagnosis/diagnose.test.ts: tells slow disks and event loops'
    'less than 1 GiB free': 'src/node/diagnosis/machine-findings.ts: freeBytesWarning = 1024 ** 3'
    '80 % used': 'src/node/diagnosis/simulated-cluster.test.ts: a store that comes near its quota'
    'within 30 days | within 3 days': 'src/node/diagnosis/diagnose.test.ts: has certificates that hold'
    'older than 7 days': 'src/node/diagnosis/simulated-cluster.test.ts: a backup that is missing'
    'Its revisions start 1,000,000 higher': 'src/engines/cluster/operating/operations.test.ts: holds what was acknowledged'
    'once an hour': 'src/node/node-server.ts: replicaCheckMsDefault = 3_600_000'
docs/blocks/raft.md:
  limits:
    '1 to 1.5 election timeouts': 'src/protocols/raft/paper.test.ts: election timeouts are drawn anew'
    'within 0.5 to 2 heartbeats': 'src/protocols/raft/thesis.test.ts: a follower asks within two heartbeats'
    'after two to four heartbeats': 'src/protocols/raft/thesis.test.ts: asks two to four heartbeats after'
    '`uncommittedBytesMax` (64 MiB)': 'src/protocols/raft/thesis.test.ts: proposals past the bound of uncommitted bytes'
docs/blocks/paxos.md:
  limits:
    'ids above 999,999': 'src/protocols/paxos/ballot.ts: ballotsPerAttempt = 1_000_000'
    'more than 1,024 beyond its last': 'src/protocols/paxos/acceptor.ts: gapSlotsMax = 1_024'
docs/blocks/zab.md:
  limits:
    'one write costs 3(n − 1) messages': 'src/testing/consensus/decision-costs.test.ts: costs what the page says'
docs/blocks/pbft.md:
  limits:
    'Every 4,096 slots': 'src/protocols/pbft/replica.ts: checkpointInterval = 4_096'
    'at most five times': 'src/protocols/pbft/suspicion.ts: doublingsMax = 5'
    'at most once in ten election timeouts': 'src/protocols/pbft/pbft.test.ts: at most once in ten timeouts'
    '2n² − n − 1 messages': 'src/testing/consensus/decision-costs.test.ts: costs what the page says'
    '30 election timeouts for a snapshot': 'src/protocols/pbft/state-transfer.ts: transferTime = 30'
docs/blocks/protocols.md:
  figures:
    '| 4 | 6 / 12 |': 'npx vitest run --project unit src/testing/consensus/decision-costs.test.ts'
    'measures puts per second': 'npm run bench -- protocols --seconds 1'
docs/blocks/replication.md:
  limits:
    'silent for an election timeout, or lags for two': 'src/protocols/in-sync/sync-machine.test.ts: a copy that lags leaves the set'
    'It cannot exceed `replicas`': 'src/engines/cluster/groups/sync-groups.test.ts: a protocol or a minimum that cannot be'
    'up to 16 shards': 'src/protocols/convergent/causes.ts: causalShardsMax = 16'
    'Beyond 32 siblings or 1 MiB': 'src/protocols/convergent/local-calls.ts: siblingsMax = 32'
docs/blocks/consistency.md:
  limits:
    'up to 16 shards': 'src/protocols/convergent/causes.ts: causalShardsMax = 16'
    'up to 16,384 characters': 'src/shards/session.ts: tokenCharsMax = 16_384'
docs/blocks/shards.md:
  limits:
    '64 arcs of a ring': 'src/models/shard/layout.ts: virtualNodes = 64'
    'at most 120': 'src/engines/cluster/limits.test.ts: a new sharded store has a %s of %i at most'
    'how many, up to 9': 'src/engines/cluster/limits.test.ts: a new sharded store has a %s of %i at most'
    'up to 8 shards for each node': 'src/engines/cluster/shards/shard-keeper.ts: shardsPerNodeMax = 8'
    'its last 32 MiB of changes': 'src/models/shard/shard-history.ts: bytesMaxDefault = 32 * 1024 * 1024'
    'locked for about three seconds': 'src/shards/sharded-store.test.ts: a transaction across shards whose client dies'
    'at most 256 shards': 'src/models/shard/shard-settings.ts: shardsMax = 256'
    'a cluster 1,000 groups': 'src/engines/cluster/groups/group-descriptor.ts: groupsMax = 1_000'
docs/blocks/shard-operations.md:
  limits:
    'at least 100 calls a second': 'src/engines/cluster/shards/cluster-shards.ts: hotCallsMin = 100'
    'more than 32 MiB of changes': 'src/models/shard/shard-history.ts: bytesMaxDefault = 32 * 1024 * 1024'
docs/blocks/regions.md:
  limits:
    'bear round trips of 300 ms': 'test/soak/places/region-drill.test.ts: leaders follow the writers'
  figures:
    '| what | simulated |': 'npm run soak -- --regions simulated'
    '| simulated | processes |': 'npm run soak -- --regions processes'
    'The store has 36 shards': 'npm run soak -- --growth'
docs/blocks/disk-format.md:
  limits:
    'less than 256 MiB are free': 'src/replication/storage/node-storage.ts: spaceLowBytes ?? 4 * segmentBytes'
    'a quarter more is free': 'src/replication/wal/space-watch.ts: this.#lowBytes * 1.25'
    'A segment has 64 MiB': 'src/replication/wal/write-ahead-log.ts: segmentBytes: 64 * 1024 * 1024'
    'With more than four': 'src/replication/wal/retention.ts: pinnedSegmentsMax = 4'
    'up to three more': 'src/replication/group-snapshots.ts: stretchMax = 4'
    'An entry has at most 16 MiB': 'src/replication/wal/write-ahead-log.ts: entry.data.byteLength <= maxFrameBytes'
    'at most 10,000 groups': 'src/replication/storage/new-group.ts: groupsMax = 10_000'
docs/blocks/access.md:
  limits:
    '8 to 1,024 bytes': 'src/access/passwords.test.ts: too short or too long is refused'
    '100,000 each': 'src/access/access-calls.ts: recordsMax = 100_000'
    '5 are free; then a wait of 0.5 s': 'src/access/login-guard.test.ts: has five tries, then waits'
    'at a node | 1,000': 'src/node/http/access/login-sessions.test.ts: is one of a thousand of all'
    '20 with one token': 'src/node/http/access/login-sessions.test.ts: is one of twenty with the same token'
    'for 12 hours': 'src/node/http/access/login-sessions.test.ts: ends by itself after twelve hours'
    '16 MiB a file, and 8 older files': 'src/access/audit-log.test.ts: puts full files aside'
    '10 refusals a second': 'src/access/audit-log.test.ts: counts refusals past ten a second'
docs/blocks/secured-connections.md:
  limits:
    'up to four secrets': 'src/contracts/secret-text.ts: secretsMax = 4'
docs/blocks/failure-behaviour.md:
  limits:
    'less than `maxStall` (30 s)': 'test/processes/blocked-application.test.ts: hangs for longer than the maximum stall'
    'no greeting within 5 s': 'test/processes/hostile-input.test.ts: closes callers that take their time'
    'hold 16 MiB for up to 5 s': 'test/processes/hostile-input.test.ts: keeps its memory bounded while many callers announce much'
    '90 s until all members are ready': 'test/soak/field.ts: healMsMax = 90_000'
    '90 s more': 'test/soak/field.ts: settleMsMax = 90_000'
    'over 1.15 times': 'test/soak/memory.ts: flatGrowthMax = 1.15'
