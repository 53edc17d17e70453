import { type AlthingError, isAlthingError } from '../../core/contracts/errors.ts'
import type { LeaseGrant, LeaseId } from '../../core/contracts/store.ts'
import { decodeCommand } from '../../core/model/codec.ts'
import { StoreModel } from '../../core/model/store-model.ts'
import { leaseNotFound } from '../../core/model/txn.ts'
import type { StoreChange, StoreReply } from '../../core/model/types.ts'
import { decodeMessage, type LogItem } from './log-message.ts'
import type { LogMessage } from './shared-log.ts'

/** The lease clock advances at most this much per message, so that no server pause or clock jump ends a lease. */
export const maxClockStepMs = 2_000

/** A lease's TTL, and the point from which it counts. */
export interface LeaseTerm {
  readonly ttlMs: number
  /** The message that granted or last renewed it. */
  readonly sequence: number
  /** The lease clock at that message. */
  readonly clockMs: number
}

/** The result of an item: a command's reply, a renewal's results, or else nothing. */
export type ItemResult = StoreReply | readonly (LeaseGrant | AlthingError)[] | undefined

export interface AppliedMessage {
  readonly writer: string
  readonly number: number
  readonly results: readonly ItemResult[]
}

/** The callbacks that run during `apply`. */
export interface MachineObserver {
  changed(change: StoreChange): void
  renewed(lease: LeaseId): void
}

/** The machine's position in the log. */
export interface MachinePosition {
  readonly sequence: number
  readonly clockMs: number
  readonly timeMs: number
  /** The last message that a snapshot covers, or 0. */
  readonly snapshotSequence: number
  /** The size of the messages since then. */
  readonly bytesSinceSnapshot: number
}

const startPosition: MachinePosition = {
  sequence: 0,
  clockMs: 0,
  timeMs: 0,
  snapshotSequence: 0,
  bytesSinceSnapshot: 0,
}

/**
 * The deterministic state of a NATS store: the store model and its leases' times, as the log's messages produce them.
 * Its only clock is the server's timestamp on each message.
 *
 * An `expire` item ends a lease only if its writer saw the whole TTL pass while the log moved, no renewal came since,
 * and the timestamps agree. So neither the server's clock nor a client's can end a lease early. A client that has
 * just started has its own rule: see `LeaseTimer.abandoned`.
 */
export class LogMachine {
  readonly model = new StoreModel()
  readonly #terms = new Map<LeaseId, LeaseTerm>()
  readonly #observer: MachineObserver
  #position = startPosition

  constructor(observer: MachineObserver) {
    this.#observer = observer
  }

  get position(): MachinePosition {
    return this.#position
  }

  term(lease: LeaseId): LeaseTerm | undefined {
    return this.#terms.get(lease)
  }

  /** Returns a snapshot of the terms, which are immutable. */
  terms(): readonly (readonly [LeaseId, LeaseTerm])[] {
    return [...this.#terms]
  }

  /** Replaces the position and the terms, after the model has adopted a snapshot. */
  adopt(position: MachinePosition, terms: Iterable<readonly [LeaseId, LeaseTerm]>): void {
    this.#position = position
    this.#terms.clear()
    for (const [lease, term] of terms) this.#terms.set(lease, term)
  }

  /**
   * Applies a message. Returns `undefined` for a foreign or malformed one, which every replica skips. Throws
   * `incompatible-peer`, changing nothing, for one that must not be skipped.
   */
  apply(message: LogMessage): AppliedMessage | undefined {
    let content: ReturnType<typeof decodeMessage>
    try {
      content = decodeMessage(message.data)
    } catch (error) {
      if (!isAlthingError(error, 'corrupt')) throw error
    }
    this.#advance(message)
    if (content === undefined) return undefined
    const results = content.items.map((item) => this.#applyItem(item))
    return { writer: content.writer, number: content.number, results }
  }

  #advance({ sequence, timeMs, data }: LogMessage): void {
    const { clockMs, timeMs: before, snapshotSequence, bytesSinceSnapshot } = this.#position
    const passedMs = before === 0 ? 0 : Math.min(Math.max(0, timeMs - before), maxClockStepMs)
    this.#position = {
      sequence,
      clockMs: clockMs + passedMs,
      timeMs,
      snapshotSequence,
      bytesSinceSnapshot: bytesSinceSnapshot + data.byteLength,
    }
  }

  #applyItem(item: LogItem): ItemResult {
    switch (item.kind) {
      case 'command':
        return this.#applyCommand(item.data)
      case 'renew':
        return item.leases.map((lease) => this.#renew(lease))
      case 'expire':
        return this.#expire(item.leases, item.through)
      case 'snapshotTaken':
        if (item.sequence > this.#position.snapshotSequence)
          this.#position = { ...this.#position, snapshotSequence: item.sequence, bytesSinceSnapshot: 0 }
        return undefined
      case 'tick':
        return undefined
    }
  }

  #applyCommand(data: Uint8Array): StoreReply {
    let command: ReturnType<typeof decodeCommand>
    try {
      command = decodeCommand(data)
    } catch (error) {
      if (!isAlthingError(error)) throw error
      return { ok: false, error: error.toJSON() }
    }
    const { reply, change } = this.model.applyWithChange(command)
    if (change !== undefined) this.#changed(change)
    return reply
  }

  #renew(lease: LeaseId): LeaseGrant | AlthingError {
    const term = this.#terms.get(lease)
    if (term === undefined) return leaseNotFound(lease)
    this.#begin(lease, term.ttlMs)
    this.#observer.renewed(lease)
    return { lease, ttlMs: term.ttlMs }
  }

  #expire(leases: readonly LeaseId[], through: number): undefined {
    const { clockMs } = this.#position
    const expired = leases.filter((lease) => {
      const term = this.#terms.get(lease)
      return term !== undefined && term.sequence <= through && clockMs - term.clockMs >= term.ttlMs
    })
    if (expired.length === 0) return
    const { change } = this.model.applyWithChange({ type: 'expireLeases', leases: expired })
    if (change !== undefined) this.#changed(change)
  }

  #changed(change: StoreChange): void {
    for (const { lease, ttlMs } of change.leasesGranted) this.#begin(lease, ttlMs)
    for (const lease of change.leasesEnded) this.#terms.delete(lease)
    this.#observer.changed(change)
  }

  #begin(lease: LeaseId, ttlMs: number): void {
    const { sequence, clockMs } = this.#position
    this.#terms.set(lease, { ttlMs, sequence, clockMs })
  }
}
