import { microtask } from '../base/microtask.ts'
import { detached } from '../base/async-context.ts'
import { flattened } from '../base/flattened.ts'
import { isAlthingError } from '../contracts/errors.ts'
import { type Compare, limitsOf, type Operation, type Store } from '../contracts/store.ts'

export interface QueueWrite {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
}

interface PendingWrite extends QueueWrite {
  readonly isWritten: PromiseWithResolvers<number | undefined>
}

/** Further transactions would only wait for the disk, when their writes could share one. */
const maxInFlight = 3
type AddsWork = (operations: readonly Operation[]) => boolean

const maxBytes = 256 * 1024

/** Batches concurrent conditional writes into one transaction. If a comparison fails, each is retried alone. */
export class SharedWrites {
  readonly #store: Store
  readonly #maxOperations: number
  readonly #addsWork: AddsWork
  #pending: PendingWrite[] = []
  #inFlight = 0
  #isFlushing = false

  constructor(store: Store, addsWork: AddsWork) {
    this.#addsWork = addsWork
    this.#store = store
    this.#maxOperations = limitsOf(store.capabilities).txnOperationsMax
  }

  /** Resolves with the write's revision, or `undefined` if one of its comparisons failed. */
  async write(write: QueueWrite): Promise<number | undefined> {
    const isWritten = Promise.withResolvers<number | undefined>()
    this.#pending.push({ ...write, isWritten })
    if (!this.#isFlushing) {
      this.#isFlushing = true
      detached(() => microtask(() => this.#flush()))
    }
    return await isWritten.promise
  }

  #flush(): void {
    this.#isFlushing = false
    while (this.#pending.length > 0 && this.#inFlight < maxInFlight) void this.#send(this.#takeGroup())
  }

  /** Takes as many pending writes as fit in one transaction, which may write each key only once. */
  #takeGroup(): readonly PendingWrite[] {
    const keys = new Set<string>()
    let compares = 0
    let operations = 0
    let bytes = 0
    const fits = ({ compare, then }: PendingWrite): boolean => {
      compares += compare.length
      operations += then.length
      for (const operation of then) {
        // A handler may have added anything. What is malformed goes alone, and the store refuses it.
        if (operation?.op !== 'put' && operation?.op !== 'delete') return false
        if (operation.op === 'put' && !(operation.value instanceof Uint8Array)) return false
        if (operation.op === 'delete' && operation.end !== undefined) return false
        if (operation.op === 'put') bytes += operation.value.length
        keys.add(operation.key)
      }
      return (
        keys.size === operations && Math.max(compares, operations) <= this.#maxOperations && bytes <= maxBytes
      )
    }
    let count = 0
    while (count < this.#pending.length && fits(this.#pending[count] as PendingWrite)) count += 1
    const group = this.#pending.slice(0, Math.max(1, count))
    this.#pending = this.#pending.slice(group.length)
    return group
  }

  async #send(group: readonly PendingWrite[]): Promise<void> {
    this.#inFlight += 1
    try {
      const { succeeded, revision } = await this.#store.txn({
        compare: flattened(group, ({ compare }) => compare),
        then: flattened(newWorkFirst(group, this.#addsWork), ({ then }) => then),
      })
      const writtenAt = succeeded ? revision : undefined
      if (succeeded || group.length === 1) for (const { isWritten } of group) isWritten.resolve(writtenAt)
      else for (const write of group) void this.#send([write])
    } catch (error) {
      // One write may have been refused for operations that the user added to it.
      const isRefused = isAlthingError(error) && error.outcome === 'none' && !error.retryable
      if (isRefused && group.length > 1) for (const write of group) void this.#send([write])
      else for (const { isWritten } of group) isWritten.reject(error)
    }
    this.#inFlight -= 1
    this.#flush()
  }
}

/** Puts new work first. Otherwise a full store would admit a new job into its reserve, behind another job's end. */
function newWorkFirst(group: readonly PendingWrite[], addsWork: AddsWork): readonly PendingWrite[] {
  const at = group.findIndex(({ then }) => addsWork(then))
  return at <= 0 ? group : [...group.slice(at), ...group.slice(0, at)]
}
