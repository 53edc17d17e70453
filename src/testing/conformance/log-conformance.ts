// The conformance suite for engines of the `Log` contract (partitioned topics, as in Kafka). A claim is an optional
// capability that an engine declares. Each case gets a `LogScene`: a client, and helpers for topics of its own.
import { strict as check } from 'node:assert'
import type { Log, LogCapabilities } from '../../core/contracts/log.ts'
import { type CaseOf, lacking, toCases } from './conformance-case.ts'
import { argumentCases, callCases } from './log-cases/calls.ts'
import { faultCases } from './log-cases/faults.ts'
import { offsetCases, retentionCases } from './log-cases/offsets.ts'
import { readCases, recordCases } from './log-cases/records.ts'
import { stampCases } from './log-cases/stamps.ts'
import { topicCases } from './log-cases/topics.ts'
import { markerCases, nativeCases } from './log-cases/transactions.ts'
import { type LogCases, type LogClaim, type LogConformanceOptions, LogScene } from './log-scene.ts'
import { refusedChange } from './refusals.ts'

/** For each claim, whether an engine with these capabilities makes it. */
const isClaimed: Readonly<Record<LogClaim, (capabilities: LogCapabilities) => boolean>> = {
  durable: ({ durability }) => durability !== 'memory',
  idempotence: ({ idempotence }) => idempotence,
  fencing: ({ fencing }) => fencing,
  markers: ({ transactions }) => transactions === 'markers',
  'native-transactions': ({ transactions }) => transactions === 'native',
  compaction: ({ compaction }) => compaction,
  'retention-by-size': ({ retentionBySize }) => retentionBySize,
  'restores-offsets': ({ restoresOffsets }) => restoresOffsets,
}

/** The cases that compare an engine's behaviour with the capabilities that it declares. */
const declarationCases: LogCases = {
  async 'the engine states its capabilities, and has what they promise'({ log, capabilities }) {
    check.deepEqual(log.capabilities, capabilities)
    check.equal(log.endTransaction !== undefined, capabilities.transactions === 'markers', 'endTransaction')
    check.equal(log.native !== undefined, capabilities.transactions === 'native', 'native')
  },
  async 'what the engine does not claim is refused, and changes nothing'(scene) {
    const partition = await scene.topic()
    const producer = { id: 'p', epoch: 0, sequence: 0 }
    const callsByClaim: [claim: LogClaim, call: () => Promise<unknown>][] = [
      ['compaction', () => scene.topic({ compact: true })],
      ['retention-by-size', () => scene.topic({ retentionBytes: 1_000 })],
      ['markers', () => scene.append(partition, 'a', { producer, transaction: 1 })],
      ['restores-offsets', () => scene.append(partition, 'a', { original: { offset: 5, timeMs: 5 } })],
    ]
    for (const [claim, call] of callsByClaim)
      if (!isClaimed[claim](scene.capabilities)) await refusedChange(call(), 'missing-guarantee', claim)
    // No topic was added, and the partition is still empty: its start and end offsets are 0.
    check.deepEqual(await scene.topics(), [{ name: partition.topic, partitions: 1 }])
    check.deepEqual(await scene.span(partition), [0, 0])
  },
}

const areas: Readonly<Record<string, LogCases>> = {
  declarations: declarationCases,
  topics: topicCases,
  records: recordCases,
  reads: readCases,
  offsets: offsetCases,
  retention: retentionCases,
  stamps: stampCases,
  markers: markerCases,
  'native transactions': nativeCases,
  arguments: argumentCases,
  calls: callCases,
  faults: faultCases,
}

/** Returns the conformance cases for a log engine. The fixture's `open` must return a new client each time. */
export function logConformance(options: LogConformanceOptions): readonly CaseOf<Log, LogClaim>[] {
  // A case is skipped if it needs an ability that the test fixture lacks. These are the reasons that it then gives.
  const skipReasons = { ...lacking, 'prompt-upkeep': 'takes too long to delete old records' }
  return toCases({ areas, holds: isClaimed, without: skipReasons }, options, (fixture, caseBody) =>
    new LogScene(fixture, options.capabilities).play(caseBody),
  )
}
