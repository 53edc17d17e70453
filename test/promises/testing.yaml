docs/blocks/simulation.md:
  limits:
    'within 2.5 s after its ttl': 'src/testing/recipe-simulation/cluster-bed.ts: lateMs = 2_500'
    'clocks drift by up to 4 %': 'src/testing/recipe-simulation/recipe-configuration.ts: driftMax: random.pick([0.01, 0.04])'
    '8 to 20 for `store` and recipes': 'src/testing/store-simulation/configuration.ts: random.pick([8, 10, 15, 20])'
    'up to 2,000 seeds': "test/mutations/main.ts: seeds: { type: 'string', default: '2000' }"
  figures:
    'over 300 known mistakes': npm run mutations
docs/blocks/simulated-world.md:
  limits:
    'up to one percent wrong': 'src/testing/world/fault-actions.ts: between(-0.01, 0.01)'
    'up to about ten minutes': 'src/testing/world/fault-actions.ts: Math.ceil(10 + 600_000 * rate.severity)'
    'up to eight overwritten sectors': 'src/testing/world/simulated-disk.ts: sectorCount = this.#random.integer(1, 8)'
    '2 to about 500 times': 'src/testing/world/fault-actions.ts: 2 + 500 * severity'
    '5,000 to 40,000 times': 'src/testing/world/fault-actions.ts: 5_000 + 35_000 * severity'
    'each 512-byte sector': 'src/testing/world/simulated-disk.test.ts: what was not is lost, kept, or torn by sector'
    'A frame has up to 16 MiB': 'src/testing/world/simulated-network.test.ts: a frame over the limit closes it on both sides'
    'a run 50 million events': 'src/testing/world/simulation.ts: options.eventsMax ?? 50_000_000'
    'The last 200 events (`logCapacity`) and 1,000 log lines': 'src/testing/world/simulation.test.ts: keeps the last 200 events, and 1,000 log lines'
docs/blocks/simulate-your-code.md:
  limits:
    'starts again after a second': 'src/testing/simulate/simulate.test.ts: dies of a timeout starts again after a second'
docs/blocks/simulate-reference.md:
  limits:
    'a count up to 10,000,000': 'src/testing/simulate/simulate.test.ts: are refused before anything runs'
    'up to 256, for a scenario': 'src/testing/simulate/simulate.test.ts: are refused before anything runs'
    'a longer scenario fails': 'src/testing/simulate/simulate.test.ts: is reported if the scenario'
    'is down for up to 2 s': 'src/testing/simulate/faults.ts: downMs = random.integer(10, 2_000)'
    'for up to 45 s': 'src/testing/simulate/faults.ts: 15_000, 45_000]) * random.between(0.5, 1)'
    'jumps by up to 45 s': 'src/testing/simulate/faults.ts: byMs = random.pick([-1, 1]) * durationMs'
    'fails within 10 s': 'src/testing/simulate/simulated-http.ts: giveUpMs = 10_000'
    'up to 12 s late': 'src/testing/simulate/simulated-http.ts: random.pick([200, 2_000, 12_000])'
    'up to one second of acknowledged writes': 'src/testing/simulate/lossy-server.ts: lagMs = 1_000'
    'at most a million events': 'src/testing/simulate/seed-run.ts: eventsMax = 1_000_000'
    'after 100 runs': 'src/testing/simulate/shorten.ts: runsMax = 100'
    '150,000 events': 'src/testing/simulate/shorten.ts: eventsMax = 150_000'
docs/blocks/shard-simulation.md:
  limits:
    'four or five simulated nodes': 'src/testing/shard-simulation/shard-configuration.ts: nodes: random.pick([4, 4, 5])'
    'For 5 to 12 virtual seconds': 'src/testing/shard-simulation/shard-configuration.ts: random.pick([5, 8, 12])'
    'At most one disk is lost': 'src/testing/shard-simulation/shard-bed.ts: minInSync < 2 || !this.isWhole'
  figures:
    '| 100 | 100 | 1 |': npm run bench -- shards
docs/blocks/lab.md:
  limits:
    '3 to 9 nodes (PBFT needs 4)': 'src/testing/lab/scenario.test.ts: refuses %j'
    'at most 30 seconds and 64 actions': 'src/testing/lab/scenario.test.ts: refuses %j'
  figures:
    'about 200 kB': npm run build && wc -c dist/lab/*
docs/blocks/checker.md:
  limits:
    'up to 4,194,304 characters, a value 64 levels': 'src/testing/history/history.test.ts: a line has up to 4,194,304 characters'
    'a history 10,000,000 events': 'src/testing/history/parse-history.ts: eventsMax: 10_000_000'
    'a file about 512 MiB': 'src/cli/simulator/check.ts: readTextFile(file, constants.MAX_STRING_LENGTH)'
    'about 512 MiB of its own estimate': 'src/testing/checkers/linearizability.ts: memoryWordsMaxDefault = 128 * 1024 * 1024'
    'takes 1,000,000 calls': 'src/testing/history/history-recorder.ts: options.callsMax ?? 1_000_000'
docs/blocks/consistency-checkers.md:
  limits:
    '`stepsMax` steps (1,000,000)': 'src/testing/checkers/consistency/sequential.ts: stepsMax = 1_000_000'
    'keep 4 bytes for each pair': 'src/testing/checkers/consistency/precedence.ts: new Int32Array(this.chains.length)'
docs/blocks/other-histories.md:
  limits:
    'up to 1,000 operations': 'src/testing/checkers/explain-violation.test.ts: the page shows 1,000 operations'
  figures:
    '108 of 108': node scripts/published-histories.mjs ../porcupine ../knossos
