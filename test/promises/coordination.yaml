docs/blocks/barrier.md:
  limits:
    '1 to 100 parties': 'src/coordination/limits.test.ts: a barrier opens for 100 parties'
    'counts up to 1,000,000,000': 'src/coordination/limits.test.ts: count of a latch'
docs/blocks/chord.md:
  limits:
    'Successor lists have up to 256 nodes': 'src/protocols/chord/chord-node.ts: isWhole(successorsMax, 256)'
    'messages 1,000 items': 'src/protocols/chord/item-keeper.ts: handOverItemsMax = 1_000'
    'answered in 30 rounds': 'src/protocols/chord/routing-table.ts: recallsMax = 30'
  figures:
    'over 4.4 times the mean': npm run bench -- chord
    '3.2 hops on average': npm run bench -- chord
docs/blocks/config.md:
  limits:
    'up to 262,144 characters': 'src/coordination/limits.test.ts: thousands of characters of a version'
    'a schema 65,536': 'src/coordination/limits.test.ts: characters of a schema'
    'a name 128': 'src/coordination/limits.test.ts: name of a setting'
    'up to 32 levels': 'src/coordination/limits.test.ts: levels of a setting'
    'whole numbers below 2^53': 'src/coordination/limits.test.ts: whole number in a setting'
    'Up to 1,000 instances': 'src/coordination/config/config-writer.ts: instancesMax = 1_000'
    '`historyMax`, 2 to 1,000': 'src/coordination/limits.test.ts: versions in a history'
    '50 steps of a release': 'src/coordination/config/config-steps.ts: stepsMax = 50'
  figures:
    '1,000 readers in 24 ms': npm run bench -- config-push
docs/blocks/consistent-hashing.md:
  limits:
    '1 to 10,000 virtual nodes, weights from 0.01 to 100': 'src/protocols/ring/hash-ring.test.ts: refuses what is out of bounds'
    'up to 2^20 members': 'src/protocols/ring/hash-ring.ts: ringMembersMax = 2 ** 20'
    '12 bytes a point, and 512 KiB': 'src/protocols/ring/hash-ring.ts: placeBits = 18'
docs/blocks/counter-and-atomic.md:
  limits:
    'signed 64-bit integer': 'src/coordination/primitives/counters.test.ts: never leaves 64 bits'
    'tried up to 100 times': 'src/coordination/primitives/compare-and-write.ts: attemptsMax = 100'
    'Up to 10,000 additions': 'src/coordination/limits.test.ts: additions that wait'
    'A value has up to 1 MiB': 'src/coordination/limits.test.ts: bytes of an atomic value'
docs/blocks/counters-crdt.md:
  limits:
    '1 to 256 characters': 'src/protocols/clocks/node-name.ts: nodeNameCharsMax = 256'
    'up to 128 bits': 'src/protocols/crdt/counts.ts: countBitsMax = 128'
docs/blocks/cron.md:
  limits:
    'records that are kept, up to 1,000': 'src/coordination/limits.test.ts: records of a schedule'
    'cut at 1,000 characters': 'src/coordination/limits.test.ts: the result of a run is cut'
    'ten seconds later': 'src/coordination/cron/cron.test.ts: that is out of time is told to stop'
    'Each writes every 30 seconds': 'src/coordination/cron/instance-clocks.ts: publishMs = 30_000'
    'stops at one more than `missedMax` or `runsMax`': 'src/coordination/cron/cron-state.ts: Math.max(definition.missedMax, definition.runsMax) + 1'
docs/blocks/discovery.md:
  limits:
    '1 to 128 of': 'src/coordination/limits.test.ts: id of an instance'
    'up to 64 entries': 'src/coordination/limits.test.ts: entries of metadata'
    '4,096 characters': 'src/coordination/limits.test.ts: characters of metadata'
    'Weights go up to 10,000': 'src/coordination/limits.test.ts: weight of an instance'
    'up to 256 at once': 'src/coordination/discovery/check-duty.ts: probesMax = 256'
    'checks run every 250 ms': 'src/coordination/discovery/health-checker.ts: firstIntervalMs = 250'
    'pauses for 4 to 5 s, later up to a minute': 'src/coordination/discovery/service-balancer.ts: ejectMs: 5_000, ejectMsMax: 60_000, shareMax: 0.5'
    'up to `loadFactor` (1.25) times': 'src/coordination/discovery/service-balancer.test.ts: no more than its bound'
  figures:
    'about 180 MiB': npm run bench -- discovery
    'within 20 ms (p99)': npm run bench -- discovery
docs/blocks/election.md:
  limits:
    'within the ttl (10 s)': 'src/coordination/election/election.test.ts: the next one leads within the ttl'
    'up to 65,536 characters': 'src/coordination/limits.test.ts: value of a candidate'
docs/blocks/election-protocols.md:
  limits:
    '1 to 100 members': 'src/coordination/limits.test.ts: members of an elector'
  figures:
    '1.9 s, 4.7 s': npm run bench -- elections
    '5n to 7n': npm run bench -- elections
docs/blocks/failure-detection.md:
  limits:
    'after `intervalMs * missedMax` (4 s) of silence': 'src/protocols/failure-detection/failure-detector.test.ts: suspects at its time, no sooner'
  figures:
    'detects a death in 144 ms': npm run bench -- membership
docs/blocks/fencing.md:
  limits:
    'up to 100,000 tokens': 'src/coordination/limits.test.ts: resources of an HTTP guard'
docs/blocks/ids.md:
  limits:
    'until September 2093': 'src/protocols/snowflake/layout.test.ts: the default is that of Twitter from 2024 on'
    'up to 4,096 ids a millisecond': 'src/protocols/snowflake/layout.ts: sequenceBits: 12'
    'one read and one write every 1.5 s': 'src/ids/snowflake-generator.ts: this.#schedule(timing.reserveMs / 2)'
    'Ids continue for 1.5 to 3 s': 'src/ids/snowflake.test.ts: cut off from the store it gives what is reserved and no more'
    'from 1 to below 2^63': 'src/ids/segment-ids.test.ts: and end before 2^63'
docs/blocks/load-balancing.md:
  limits:
    'left 5 requests in a row': 'src/traffic/balancing/instance-loads.ts: silentRequestsMin = 5'
    '80 % | 100 % | 110 % | 120 %': 'src/traffic/balancing/gateway-policy.test.ts: the lowest priority is refused first and the highest last'
    '1; 2 | 2; 4 | 4; 8': 'src/traffic/admission/load-shedding.ts: normal: { from: 2, to: 4 }'
    'the same ones for a minute': 'src/traffic/admission/load-shedding.test.ts: within a minute the same clients are refused'
    'at most 100,000 sessions': 'src/traffic/balancing/session-sharing.ts: placesMax = 100_000'
    'in batches after 20 ms': 'src/traffic/balancing/session-sharing.ts: gatherMs = 20'
    'no unknown clients for 2 s': 'src/traffic/balancing/gateway-policy.ts: settleMs = 2_000'
docs/blocks/lock.md:
  limits:
    'A ttl is 100 ms': 'src/coordination/limits.test.ts: a ttl has at least 100 ms'
    'to 365 days': 'src/coordination/limits.test.ts: days of a ttl'
    'up to 1,000 waiters': 'src/coordination/locks/turn-taker.ts: waitersMax: 1_000'
    '4,096 leases': 'src/coordination/leases/lease-keeper.ts: leasesMax: 4096'
    'one or two writes': 'src/coordination/limits.test.ts: an acquire costs one or two writes'
    'for 30 days': 'src/coordination/locks/forced-release.ts: auditKeptMs = 30 * 86_400_000'
docs/blocks/logical-clocks.md:
  limits:
    '1 to 256 characters': 'src/protocols/clocks/node-name.ts: nodeNameCharsMax = 256'
    '16 hexadecimal digits': 'src/protocols/clocks/hybrid-clock.test.ts: its text sorts like the timestamp'
docs/blocks/membership.md:
  limits:
    '1,024 changes behind': 'src/membership/change-feed.test.ts: a reader that is too far behind'
    '1,400; 128; 400 bytes': 'src/protocols/membership/types.ts: idBytesMax: 128'
    '10,000; more are refused': 'src/protocols/membership/types.ts: membersMax: 10_000'
    'forgotten after 24 to 36 h': 'src/protocols/membership/swim.ts: this.#forgetMs = nowMs + forgetMs / 2'
    'less than 60 periods': 'src/protocols/membership/types.ts: recoveredMs: 60 * probeIntervalMs'
    '`degraded` for ten periods': 'src/protocols/membership/types.ts: degradedHoldMs: 10 * probeIntervalMs'
  figures:
    '1.9 s | 8.2 s | 11.4 s': npm run bench -- membership
    '11,029 | 6,751': npm run bench -- membership
docs/blocks/multi-lock.md:
  limits:
    '1 to 32 names': 'src/coordination/limits.test.ts: names of a multi-lock'
docs/blocks/semaphore.md:
  limits:
    'go up to 1,000,000': 'src/coordination/limits.test.ts: limit of a semaphore'
    'up to 1,000 can wait': 'src/coordination/locks/turn-taker.ts: waitersMax: 1_000'
    'up to 512 holders': 'src/coordination/limits.test.ts: holders that a guard is shown'
    'the changes of 30 days': 'src/coordination/locks/forced-release.ts: auditKeptMs = 30 * 86_400_000'
docs/blocks/tree.md:
  limits:
    'up to 1,000 names': 'src/coordination/limits.test.ts: names in a path'
    '4,000 bytes': 'src/coordination/limits.test.ts: bytes of a path'
    '1 MiB less one byte': 'src/coordination/limits.test.ts: data of a node'
    'Twenty operations always fit': 'src/coordination/tree/tree.test.ts: twenty operations fit into a multi'
    '63 creations': 'src/coordination/limits.test.ts: creations under one parent'
    'after 200 tries': 'src/coordination/tree/tree-commit.ts: attemptsMax = 200'
    'within a minute while': 'src/coordination/tree/tree.ts: sweepMs: 60_000'
docs/blocks/saga.md:
  limits:
    'up to 200 steps': 'src/transactions/limits.test.ts: steps of a saga'
    '64 can be locks': 'src/transactions/limits.test.ts: locks of a saga'
    'Its input and': 'src/transactions/limits.test.ts: bytes of an input'
    'each result are JSON of up to 64 KiB': 'src/transactions/limits.test.ts: bytes of a result'
    'together 256 KiB': 'src/transactions/limits.test.ts: results of 32 kB'
    'Another goes on within 10 s': "src/transactions/transaction-service.ts: options.ttl ?? '10s'"
    'interrupted 25 times in a row': 'src/transactions/sagas/saga-run.ts: interruptionsMax = 25'
docs/blocks/transactions.md:
  limits:
    'up to 64 parties': "src/transactions/limits.test.ts: 'parties'"
    'stays for 30 days': 'src/transactions/commit/ledger-participant.ts: fenceKeptMs = 30 * 86_400_000'
    'after 30 to 60 s of silence': "src/transactions/transaction-service.ts: patience: Duration = '30s'"
docs/blocks/outbox.md:
  limits:
    'takes over within 10 s': "src/transactions/transaction-service.ts: options.ttl ?? '10s'"
    'repeat up to 100 messages': 'src/transactions/sql/relay.ts: batchMax = 100'
    'over 512 KiB': 'src/messaging/bounded-json.ts: bytesMaxDefault = 512 * 1024'
docs/blocks/idempotency.md:
  limits:
    'over 256 KiB': 'src/frameworks/idempotency/idempotency.test.ts: does not repeat work whose answer is too large'
    'over 384 KiB': 'src/transactions/limits.test.ts: bytes of an answer'
    'after 10 s at most': 'src/transactions/idempotency.test.ts: the key of a process that is cut off passes on'
docs/blocks/resilience.md:
  limits:
    'up to 100 are saved': 'src/resilience/retry-budget.ts: savedMax = 100'
    'More than 10,000 keys': 'src/resilience/call-limit.test.ts: among too many keys'
  figures:
    '0.2 % | 71 % | 98.5 %': npm run bench -- retry-storm
    '0.15 µs with': npm run bench -- resilience
docs/blocks/shared-resilience.md:
  limits:
    'and 2 s at most': 'src/resilience/cluster/shared-limit.ts: chunkLifeMsMax = 2_000'
    'fewer than 25 times a second': 'src/resilience/cluster/shared-limit.test.ts: instances that all call too much'
    'must be 1 s or more': 'src/resilience/rate-limit.ts: sharedEveryMsMin = 1_000'
    'never fewer than two': 'src/resilience/cluster/shared-breaker.test.ts: keeps it to itself'
    'all are back within 2 s': 'src/resilience/cluster/shared-breaker.ts: readmitMs = 2_000'
    'for a day at most': 'src/resilience/operator-orders.ts: orderMsMax = 86_400_000'
    'degradation, 0 to 9': 'src/resilience/resilience-operations.ts: wholeFrom(0, 9)'
