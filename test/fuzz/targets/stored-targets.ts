// Records that a store or a disk gives back: another version, an operator or damage may have changed them.
import type { KeyValue } from '../../../src/core/contracts/store.ts'
import { decodeHistoryEntry, decodeRecord, emptyVersion } from '../../../src/blocks/config/config-record.ts'
import { decodeState } from '../../../src/blocks/cron/cron-keys.ts'
import { decodeInstanceEntry } from '../../../src/blocks/discovery/instance-entry.ts'
import { decodeLockEntry } from '../../../src/blocks/locks/lock-entry.ts'
import { ChunkFramer, checkedChunks } from '../../../src/blocks/files/adapters/checked-chunks.ts'
import { decodeCounter } from '../../../src/blocks/files/quotas.ts'
import { decodeMark } from '../../../src/blocks/ids/worker-records.ts'
import { messagesIn } from '../../../src/blocks/bus/outbox.ts'
import { decodeMarker } from '../../../src/server/migration/marker.ts'
import { decodeBeginning, encodeBeginning } from '../../../src/cluster/storage/group-beginning.ts'
import { codecTarget, type FuzzTarget, PropertyViolation, readerTarget } from '../fuzz-target.ts'

export function storedTargets(): FuzzTarget[] {
  return [...jsonTargets(), ...binaryTargets()]
}

function target(name: string, seed: Uint8Array | string, read: (input: Buffer) => unknown): FuzzTarget {
  if (read(Buffer.from(seed)) === undefined) throw new PropertyViolation('seed', `${name} refuses it`)
  return readerTarget({ name, area: 'wire', seeds: [seed], read, codes: ['corrupt'] })
}

function stored(value: Uint8Array): KeyValue {
  return { key: 'k', value, createRevision: 1, modRevision: 1, version: 1, lease: 0 }
}

function jsonTargets(): FuzzTarget[] {
  const check = {
    ...{
      kind: 'http',
      target: 'http://127.0.0.1/',
      by: 'cluster',
      flapWindowMs: 60_000,
      expectStatus: [200, 299],
    },
    ...{ intervalMs: 5_000, timeoutMs: 2_000, unhealthyAfter: 3, healthyAfter: 2, flapChangesMax: 5 },
  }
  const instance = { address: 'a:1', weight: 100, state: 'up', health: { state: 'healthy' }, check }
  const schedule = { definition: { everyMs: 2_000 }, decidedUntilMs: 1e12, waiting: [], running: [] }
  const values = {
    limit: { value: [20] },
    password: { secret: { key: 'k1', dataKey: 'AA==', data: 'AA==' } },
  }
  const version = { ...emptyVersion, version: 1, values, instances: { web: values } }
  const config = {
    lineage: 'l',
    latest: 2,
    stable: version,
    staged: { version, rule: { share: 10 }, steps: [] },
  }
  const records: readonly (readonly [string, object, (input: Buffer) => unknown])[] = [
    ['instance-entry', instance, decodeInstanceEntry],
    ['cron-state', schedule, (input) => decodeState(stored(input))],
    ['config-record', config, (input) => decodeRecord('k', input)],
    ['config-history', { ...version, steps: [] }, (input) => decodeHistoryEntry('k', input)],
    ['lock-entry', { ttlMs: 10_000, queuedAtMs: 1e12 }, decodeLockEntry],
    ['directory-counter', { bytes: 300, names: 2 }, decodeCounter],
    ['worker-mark', { until: 1e12, token: 7, nonce: 'n' }, (input) => decodeMark(stored(input))],
    ['migration-marker', { role: 'source' }, decodeMarker],
  ]
  return [
    ...records.map(([name, record, read]) => target(name, JSON.stringify(record), read)),
    codecTarget({
      ...{ name: 'group-beginning', area: 'wire', share: 0.2 },
      values: [decodeBeginning(encodeBeginning({ voters: [1, 2, 3], model: 'log', protocol: 'zab' }))],
      encode: encodeBeginning,
      decode: decodeBeginning,
    }),
  ]
}

function binaryTargets(): FuzzTarget[] {
  const content = Buffer.from('the content of a block')
  const framer = new ChunkFramer('block', 0, content.length)
  framer.add(content)
  return [
    target('checked-chunks', framer.finish(), (input) => {
      const read = Buffer.concat(checkedChunks('block', 0, input, content.length))
      if (!read.equals(content)) throw new PropertyViolation('checksum', 'other bytes were accepted')
      return read.length
    }),
    target('bus-batch', Buffer.from('\0\0\0\x03one\0\0\0\0\0\0\0\x05three'), (input) => {
      const lengths = [...messagesIn(input)].map(({ length }) => length)
      if (lengths.reduce((sum, length) => sum + 4 + length, 0) > input.length)
        throw new PropertyViolation('size', 'the messages are longer than their batch')
      return lengths
    }),
  ]
}
