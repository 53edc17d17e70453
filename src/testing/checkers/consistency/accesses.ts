import type { Operation } from '../../history/operation.ts'
import { canonicalNull, type CanonicalValue } from '../canonical-value.ts'
import { malformedOperation } from '../models/decoding.ts'
import { kvModel } from '../models/kv.ts'
import type { FindingsCollector } from '../verdict.ts'

/** Options for the checkers that group operations into client sessions. */
export interface SessionOptions {
  /** Returns the client session that an operation belongs to. Default: its process name up to the first `#`. */
  readonly sessionOf?: (operation: Operation) => string
}

/** An operation that took effect: it returned `ok`, or somebody read its write. */
export interface Access {
  /** Its index among all accesses, which are in the order of their calls. */
  readonly id: number
  readonly operation: Operation
  readonly session: string
  /** For each key that it read: the access that wrote the value, or `undefined` if the key had none. */
  readonly reads: ReadonlyMap<string, Access | undefined>
  readonly writes: ReadonlyMap<string, CanonicalValue>
}

/** An operation with the values that it read (`seen`) and wrote, before its reads are traced to their writers. */
interface Decoded {
  readonly operation: Operation
  readonly seen: readonly (readonly [key: string, value: CanonicalValue])[]
  readonly writes: ReadonlyMap<string, CanonicalValue>
}

/** The model name that error messages give. */
const model = 'unique-values'

/**
 * Traces each read of `get`, `put` and `txn` (as in the model `kv`) to its write. A read that no write explains is
 * reported as `written-values`, and left out. Throws `invalid-argument` for other operations, for a value that is put
 * twice into one key, and for overlapping operations of one session.
 */
export function traceAccesses(
  operations: readonly Operation[],
  findings: FindingsCollector,
  { sessionOf = ({ process }) => process.split('#')[0] as string }: SessionOptions = {},
): Access[] {
  const decoded = operations
    .filter(({ outcome }) => outcome !== 'fail')
    .toSorted((a, b) => a.calledAt - b.calledAt || a.index - b.index)
    .map((operation) => decode(operation, findings))
  const writers = writersOf(decoded)
  const sources = new Map(decoded.map((each) => [each, sourcesOf(each, writers, findings)]))
  const readWriters = new Set([...sources.values()].flatMap((each) => [...each.values()]))
  const accesses = new Map<Decoded, Access & { readonly reads: Map<string, Access | undefined> }>()
  for (const each of decoded) {
    const { operation, writes } = each
    if (operation.outcome !== 'ok' && !readWriters.has(each)) continue
    const session = sessionOf(operation)
    accesses.set(each, { id: accesses.size, operation, session, reads: new Map(), writes })
  }
  for (const [each, { reads }] of accesses)
    for (const [key, writer] of sources.get(each) ?? []) reads.set(key, writer && accesses.get(writer))
  return [...accesses.values()]
}

/** Pairs each access with its session's last acknowledged one. Nothing follows a write of unknown outcome. */
export function* inSessionOrder(accesses: readonly Access[]): Generator<[Access | undefined, Access]> {
  const last = new Map<string, Access>()
  for (const access of accesses) {
    const { operation, session } = access
    const before = last.get(session)
    if (before !== undefined && before.operation.returnedAt > operation.calledAt)
      throw malformedOperation(
        model,
        operation,
        `it overlaps ${describeAccess(before)} in session ${session}`,
      )
    yield [before, access]
    if (operation.outcome === 'ok') last.set(session, access)
  }
}

export function describeAccess({ operation, reads, writes }: Access): string {
  const steps = [
    ...[...reads].map(([key, writer]) => `get ${key} → ${writer?.writes.get(key) ?? canonicalNull}`),
    ...[...writes].map(([key, value]) => `put ${key} ${value}`),
  ]
  return `[${steps.join(', ')}] of ${operation.process} at ${operation.calledAt}`
}

function decode(operation: Operation, findings: FindingsCollector): Decoded {
  const seen = new Map<string, CanonicalValue>()
  const writes = new Map<string, CanonicalValue>()
  for (const { key, cell } of kvModel().decode(operation)) {
    if (cell.type === 'write' && cell.value !== canonicalNull && !writes.has(key)) writes.set(key, cell.value)
    else if (cell.type !== 'read')
      throw malformedOperation(
        model,
        operation,
        'only gets and puts are allowed, with at most one put per key and no null values',
      )
    else if (cell.value !== undefined) {
      const expected = writes.get(key) ?? seen.get(key)
      if (expected === undefined) seen.set(key, cell.value)
      else if (expected !== cell.value)
        findings.add(
          'written-values',
          `${placeOf(operation)} read ${cell.value} in ${key}, right after ${expected}`,
        )
    }
  }
  return { operation, seen: [...seen], writes }
}

/** Maps each written `[key, value]`, as JSON, to the operation that wrote it. */
function writersOf(decoded: readonly Decoded[]): Map<string, Decoded> {
  const writers = new Map<string, Decoded>()
  for (const each of decoded)
    for (const write of each.writes) {
      const name = JSON.stringify(write)
      if (writers.has(name))
        throw malformedOperation(model, each.operation, `${write[1]} is put into ${write[0]} a second time`)
      writers.set(name, each)
    }
  return writers
}

/** Finds the writer of each value that `reader` saw. A key that had no value maps to `undefined`. */
function sourcesOf(
  reader: Decoded,
  writers: ReadonlyMap<string, Decoded>,
  findings: FindingsCollector,
): Map<string, Decoded | undefined> {
  const { operation, seen } = reader
  const sources = new Map<string, Decoded | undefined>()
  for (const [key, value] of seen) {
    const writer = writers.get(JSON.stringify([key, value]))
    const isWritten =
      writer !== undefined && writer !== reader && writer.operation.calledAt <= operation.returnedAt
    if (isWritten || value === canonicalNull) sources.set(key, writer)
    else findings.add('written-values', `${placeOf(operation)} read ${value} in ${key}, which nobody had put`)
  }
  return sources
}

function placeOf({ op, process, calledAt }: Operation): string {
  return `the ${op} of ${process} at ${calledAt}`
}
