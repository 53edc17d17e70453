import type { CallOptions } from '../../../../core/contracts/store.ts'
import type { RunLevel } from './run-level.ts'
import type { InboxEntry, InboxReader, TaskStart } from '../../storage/run-store.ts'
import type { RunTables } from '../../storage/run-tables.ts'

/** Reads an inbox in the keys until the level is raised, and then in the tables from its start. */
export class LeveledInbox implements InboxReader {
  readonly path: string
  readonly #level: RunLevel
  /** The current reader, of the keys or of the tables. */
  reader: InboxReader
  #isInTables = false

  constructor(level: RunLevel, path: string, reader = level.keys.inbox(path)) {
    this.#level = level
    this.path = path
    this.reader = reader
  }

  get exists(): boolean {
    return this.reader.exists
  }

  get hasUnread(): boolean {
    return this.reader.hasUnread
  }

  get named(): InboxReader['named'] {
    return this.reader.named
  }

  see(task: TaskStart): void {
    const isFromKeys = 'inboxRevision' in task
    if (!isFromKeys) this.inTables(this.#level.tables as RunTables).see(task)
    else if (!this.#isInTables) this.reader.see(task)
  }

  async read(heldCount: number, isKnown: (id: string) => boolean): Promise<InboxEntry[]> {
    const level = this.#level
    if (level.tables === undefined) {
      // If the run moves to the tables meanwhile, this read may fail or miss entries. So the level is read again.
      const entries = await this.reader.read(heldCount, isKnown).catch(async (error: unknown) => {
        if ((await level.refresh()) === undefined) throw error
        return []
      })
      if ((await level.refresh()) === undefined) return entries
    }
    if (!this.#isInTables) await level.move(this.path)
    return await this.inTables(level.tables as RunTables).read(heldCount, isKnown)
  }

  holds(count: number, options?: CallOptions): Promise<boolean> {
    return this.reader.holds(count, options)
  }

  /** Switches to the tables. Call it once the run has moved. */
  inTables(tables: RunTables): InboxReader {
    if (!this.#isInTables) this.reader = tables.inbox(this.path)
    this.#isInTables = true
    return this.reader
  }
}
