// A receipt says that an actor call has taken effect, and with which result, so that a resend does not run again.
// Each write stores one record of receipts, with a line for each: `PARTITION NAME RESULT`, separated by tabs.
import { textHash } from '../../../core/base/text-hash.ts'
import { TextTable } from '../../../core/base/text-table.ts'
import { actorLimits, type Request } from '../actor-parts.ts'
import { type Fingerprint, fingerprintOf } from './receipt-summary.ts'

/** Receipts are forgotten in steps of this length. */
export const receiptStepMs = 15_000
const stepCount = actorLimits.receiptMs / receiptStepMs + 1

/** Replaces a result that was erased. No real result begins with a space. */
export const erasedResult = ' null'

/** Receipts of an earlier owner that are only in the store. */
export interface Unread {
  /** Returns false for every name once the receipts have been read. */
  mayHave(name: Fingerprint): boolean
  read(): Promise<void>
  settled(): Promise<void>
}

/** The results of one partition's recent calls, as JSON, in one table for each step of time, newest first. */
export class Receipts {
  readonly #steps = [new TextTable()]
  readonly #seed: number
  #unread: Unread[] = []
  #unreadSteps = 0

  /** Callers choose their keys, so they must not know the seed of the hashes. */
  constructor(seed = 0) {
    this.#seed = seed
  }

  get(name: string): string | undefined {
    const hash = textHash(name, this.#seed)
    for (const step of this.#steps) {
      const result = step.get(name, hash)
      if (result !== undefined) return result
    }
    return undefined
  }

  set(name: string, result: string): void {
    this.#steps[0]?.set(name, textHash(name, this.#seed), result)
  }

  delete(name: string): void {
    for (const step of this.#steps) step.delete(name, textHash(name, this.#seed))
  }

  async erase(id: string): Promise<void> {
    // A read in flight would bring the results back.
    await Promise.all(this.#unread.map((each) => each.settled()))
    for (const step of this.#steps)
      for (const name of [...step.names()].filter((each) => each.startsWith(id)))
        if (isErasable(id, name, this.get(name) ?? ''))
          step.set(name, textHash(name, this.#seed), erasedResult)
  }

  defer(unread: Unread): void {
    this.#unread.push(unread)
    this.#unreadSteps = stepCount
  }

  /** The receipts that must be read before a name that `get` lacks counts as new. */
  unreadWith(name: string): Unread | undefined {
    if (this.#unread.length === 0) return undefined
    const fingerprint = fingerprintOf(name)
    return this.#unread.findLast((each) => each.mayHave(fingerprint))
  }

  /** Starts a new table for each step, and forgets the oldest. */
  age(steps = 1): void {
    if (steps > 1) this.age(Math.min(steps - 1, stepCount))
    if (--this.#unreadSteps === 0) this.#unread = []
    if (this.#steps.unshift(new TextTable()) > stepCount) this.#steps.pop()
  }
}

/** The name of a call's receipt. It is unambiguous, since ids, methods and keys have no control characters. */
export function receiptName(request: Request): string {
  return request.key === undefined ? request.serial() : `${request.id}\v${request.method}\v${request.key}`
}

/** Whether this is the result of a keyed call to a user's method. The names of built-in methods begin with `\b`. */
export function isErasable(id: string, name: string, result: string): boolean {
  return result !== '' && name.startsWith(`${id}\v`) && !name.startsWith(`${id}\v\b`)
}

export function receiptLine(partition: number, name: string, result: string): string {
  return `${partition}\t${name}\t${result}\n`
}

/** A set of partitions as 64 bits in hexadecimal. If a type has more partitions, neighbours share a bit. */
export function partitionMask(partitions: Iterable<{ readonly index: number }>, count: number): string {
  let mask = 0n
  for (const { index } of partitions) mask |= 1n << BigInt(Math.floor((index * 64) / Math.max(64, count)))
  return mask.toString(16)
}

const tab = 9
const newline = 10
const zero = 48

/** Adds a record's receipts to their partitions. Most lines are of others, so only wanted ones are decoded. */
export function readRecord(record: Buffer, wanted: ReadonlyMap<number, Receipts>): void {
  for (let at = 0; at < record.length;) {
    const end = record.indexOf(newline, at)
    if (end < 0) return
    let partition = 0
    for (; at < end && record[at] !== tab; at++) partition = partition * 10 + (record[at] as number) - zero
    const receipts = wanted.get(partition)
    if (receipts !== undefined) {
      const line = record.toString('utf8', at + 1, end)
      const split = line.indexOf('\t')
      receipts.set(line.slice(0, split), line.slice(split + 1))
    }
    at = end + 1
  }
}
