import { assert } from '../../core/base/assert.ts'
import { decodeLoggedCommand } from '../../core/model/bulk-txn.ts'
import { StoreModel } from '../../core/model/store-model.ts'
import type { StoreChange, StoreCommand, StoreReply } from '../../core/model/types.ts'
import type { Entry } from '../../protocols/raft/types.ts'
import { EventLog } from '../checkers/event-log.ts'

/** A committed command and its result. */
export interface CommittedCommand {
  readonly index: number
  /** The simulated time, in milliseconds, at which a member first learned of the commit. */
  readonly timeMs: number
  readonly command: StoreCommand
  readonly reply: StoreReply
  readonly change: StoreChange | undefined
  /** The store's revision after this command. */
  readonly revision: number
}

/** A summary of the store at one log index, cheap enough to compare after every entry. */
export interface StateSummary {
  readonly revision: number
  readonly compactRevision: number
  readonly keys: number
  readonly leases: number
  readonly sessions: number
}

/**
 * The reference for checking clients and replicas: all committed commands, and a model store that applied
 * each exactly once.
 */
export class CommittedLog {
  readonly model = new StoreModel()
  readonly commands: CommittedCommand[] = []
  readonly #summaries: StateSummary[] = [summaryOf(this.model)]
  #events: EventLog | undefined

  /** Index of the last entry that was applied to {@link CommittedLog.model}. */
  get index(): number {
    return this.#summaries.length - 1
  }

  /** Adds committed entries, skipping those that are already known. */
  add(timeMs: number, entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.index <= this.index) continue
      assert(entry.index === this.index + 1, 'the log is committed in order', { index: entry.index })
      if (entry.kind === 'command') this.#apply(timeMs, entry)
      this.#summaries.push(summaryOf(this.model))
    }
  }

  /** Returns the summary of the store at a log index, if known. */
  summaryAt(index: number): StateSummary | undefined {
    return this.#summaries[index]
  }

  /** Every event of every revision. Complete once the run has ended. */
  get events(): EventLog {
    this.#events ??= new EventLog(
      this.commands.flatMap(({ change }) =>
        change === undefined ? [] : [{ revision: change.revision, events: change.events }],
      ),
    )
    return this.#events
  }

  #apply(timeMs: number, entry: Entry): void {
    const command = decodeLoggedCommand(entry.data)
    const { reply, change } = this.model.applyWithChange(command)
    this.commands.push({ index: entry.index, timeMs, command, reply, change, revision: this.model.revision })
    this.#events = undefined
  }
}

export function summaryOf(model: StoreModel): StateSummary {
  const { keys, leases, sessions } = model.stats
  return { revision: model.revision, compactRevision: model.compactRevision, keys, leases, sessions }
}
