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

const declarations: LogCases = {
  async 'the engine states its capabilities, and has what they promise'({ log, capabilities }) {
    check.deepEqual(log.capabilities, capabilities)
    check.equal(log.endTransaction !== undefined, capabilities.transactions === 'markers', 'endTransaction')
    check.equal(log.native !== undefined, capabilities.transactions === 'native', 'native')
  },
  async 'what the engine does not claim is refused, and changes nothing'(scene) {
    const to = await scene.topic()
    const producer = { id: 'p', epoch: 0, sequence: 0 }
    const uses: [LogClaim, () => Promise<unknown>][] = [
      ['compaction', () => scene.topic({ compact: true })],
      ['retention-by-size', () => scene.topic({ retentionBytes: 1_000 })],
      ['markers', () => scene.append(to, 'a', { producer, transaction: 1 })],
      ['restores-offsets', () => scene.append(to, 'a', { original: { offset: 5, timeMs: 5 } })],
    ]
    for (const [claim, use] of uses)
      if (!holds[claim](scene.capabilities)) await refusedChange(use(), 'missing-guarantee', claim)
    check.deepEqual(await scene.topics(), [{ name: to.topic, partitions: 1 }])
    check.deepEqual(await scene.span(to), [0, 0])
  },
}

const areas: Readonly<Record<string, LogCases>> = {
  declarations,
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

const holds: Readonly<Record<LogClaim, (capabilities: LogCapabilities) => boolean>> = {
  durable: ({ durability }) => durability !== 'memory',
  idempotence: ({ idempotence }) => idempotence,
  fencing: ({ fencing }) => fencing,
  markers: ({ transactions }) => transactions === 'markers',
  'native-transactions': ({ transactions }) => transactions === 'native',
  compaction: ({ compaction }) => compaction,
  'retention-by-size': ({ retentionBySize }) => retentionBySize,
  'restores-offsets': ({ restoresOffsets }) => restoresOffsets,
}

/** Returns the conformance cases for a log engine. The fixture's `open` must return a new client each time. */
export function logConformance(options: LogConformanceOptions): readonly CaseOf<Log, LogClaim>[] {
  const without = { ...lacking, 'prompt-upkeep': 'takes too long to delete old records' }
  return toCases({ areas, holds, without }, options, (bed, play) =>
    new LogScene(bed, options.capabilities).play(play),
  )
}
