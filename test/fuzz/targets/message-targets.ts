// Messages of the other protocols, of replicated values, of the NATS engine and of OpenTelemetry's senders.
import {
  decodeReplicaFrame,
  encodeReplicaFrame,
} from '../../../src/blocks/cache/replicated/replica-message.ts'
import * as nats from '../../../src/engines/nats/log-message.ts'
import { decodeCounters, decodeLogs, decodeSpans } from '../../../src/blocks/telemetry/otlp/otlp-codec.ts'
import { toOtlpLogs } from '../../../src/blocks/telemetry/otlp/otlp-logs.ts'
import { logs, metrics, traces } from '../../../src/blocks/telemetry/otlp/otlp-messages.ts'
import { toOtlpSpans } from '../../../src/blocks/telemetry/otlp/otlp-spans.ts'
import { toOtlpSums } from '../../../src/blocks/telemetry/otlp/otlp-sums.ts'
import { VectorClock } from '../../../src/protocols/clocks/vector-clock.ts'
import { PositiveNegativeCounter } from '../../../src/protocols/crdt/positive-negative-counter.ts'
import * as paxos from '../../../src/protocols/paxos/messages.ts'
import * as pbft from '../../../src/core/contracts/binary-format.ts'
import { messageFormat, type PbftMessage } from '../../../src/protocols/pbft/messages.ts'
import { encodeConfiguration } from '../../../src/protocols/raft/configuration.ts'
import * as zab from '../../../src/protocols/zab/codec.ts'
import { type FuzzTarget, readerTarget } from '../fuzz-target.ts'

const data = Uint8Array.of(1, 2, 3)
const entries = [
  { index: 7, term: 1, kind: 'command', data },
  { index: 8, term: 2, kind: 'configuration', data: encodeConfiguration({ voters: [1, 2] }) },
] as const

function target(
  name: string,
  seeds: readonly (Uint8Array | string)[],
  read: (input: Buffer) => unknown,
): FuzzTarget {
  return readerTarget({ name, area: 'wire', seeds, read, codes: ['corrupt', 'incompatible-peer'] })
}

export function messageTargets(): FuzzTarget[] {
  return [...protocolTargets(), ...valueTargets(), ...otlpTargets()]
}

function protocolTargets(): FuzzTarget[] {
  const ofPaxos = [
    paxos.encodeMessage({ kind: 'accept', first: 7, chosen: 6, round: 1, values: entries }),
    paxos.encodeMessage({ kind: 'promise', first: 7, last: 8, votes: [{ ballot: 2, value: entries[0] }] }),
  ]
  const head = { session: 2 ** 40, sequence: 300 }
  const credentials = { currentEpoch: 3, lastZxid: { term: 4, index: 500 } }
  const ofZab = [
    zab.encodeFrame({ kind: 'PROPOSE', ...head, committed: 6, entries }),
    zab.encodeFrame({ kind: 'NOTIFICATION', state: 'heir', vote: 2, ...credentials }),
    zab.encodeFrame({ kind: 'ACKEPOCH', ...head, ...credentials, isPromise: true, epochEnds: entries }),
  ]
  const operation = {
    view: 1,
    kind: 'command',
    data,
    client: { id: 1, timestamp: 2, signature: 's' },
  } as const
  const prepared = { claim: { view: 1, index: 2, digest: 'd' }, votes: [{ signer: 3, signature: 's' }] }
  const ofPbft: PbftMessage[] = [
    { kind: 'pre-prepare', view: 1, index: 2, digest: 'd', operations: [operation] },
    { kind: 'view-change', view: 2, prepared, signature: 's' },
  ]
  const items = [
    { kind: 'command', data },
    { kind: 'expire', through: 9, leases: [4, 5] },
  ] as const
  return [
    target('paxos-message', ofPaxos, (input) => paxos.decodeMessage(input, 5)),
    target('zab-frame', ofZab, zab.decodeFrame),
    target(
      'pbft-message',
      ofPbft.map((message) => pbft.encode(messageFormat, message)),
      (input) => pbft.decode(messageFormat, input, 'a message'),
    ),
    target(
      'nats-message',
      [nats.encodeMessage({ writer: 'ab'.repeat(8), number: 3, items })],
      nats.decodeMessage,
    ),
  ]
}

function valueTargets(): FuzzTarget[] {
  const counter = new PositiveNegativeCounter('a')
  counter.increment(2n ** 70n)
  counter.decrement(3)
  const entry = { seen: new Map([['a', 9n]]), versions: [{ writer: 'a', stamp: 9n, text: '1' }] } as const
  const changed = new Map([['key', entry]])
  const frames = [
    { kind: 'entries', entries: changed, wanted: ['other'], asks: 1, answers: 0 },
    { kind: 'keys', leaf: 3, keys: new Map([['key', 7n]]) },
  ] as const
  return [
    target('counter-state', [counter.encode()], (input) => PositiveNegativeCounter.decode('b', input).value),
    target('vector-clock', [VectorClock.of({ a: 1, zoë: 300 }).encode()], (input) =>
      VectorClock.decode(input).entries(),
    ),
    target(
      'replica-frame',
      frames.map((message) => encodeReplicaFrame({ now: 10n, floor: 1n, message })),
      decodeReplicaFrame,
    ),
  ]
}

/** A body that begins with a brace is read as JSON. */
function otlpTargets(): FuzzTarget[] {
  const origin = { service: 'shop', instance: 'a' }
  const ids = { traceId: '4b'.repeat(16), spanId: 'f0'.repeat(8) }
  const attributes = { text: 'größe', count: 3, isPaid: true }
  const times = { startMs: 1e12, durationMs: 5 }
  const spans = toOtlpSpans([
    { ...origin, ...ids, ...times, name: 'pay', kind: 'client', attributes, links: [ids] },
  ])
  const lines = toOtlpLogs([
    { ...origin, ...ids, atMs: 1e12, level: 'warn', message: 'late', fields: attributes },
  ])
  const growth = { fromMs: 1e12, toMs: 1e12 + 5, by: 2 }
  const sums = toOtlpSums([{ ...origin, ...growth, name: 'orders', labels: { country: 'de' } }], true)
  const format = (input: Buffer): 'json' | 'protobuf' => (input[0] === 0x7b ? 'json' : 'protobuf')
  return [
    target('otlp-spans', [traces.encode(spans), JSON.stringify(spans)], (input) =>
      decodeSpans(input, format(input)),
    ),
    target('otlp-logs', [logs.encode(lines), JSON.stringify(lines)], (input) =>
      decodeLogs(input, format(input)),
    ),
    target('otlp-sums', [metrics.encode(sums), JSON.stringify(sums)], (input) =>
      decodeCounters(input, format(input)),
    ),
  ]
}
