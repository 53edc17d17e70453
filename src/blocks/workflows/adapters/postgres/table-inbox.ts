import type { CallOptions } from '../../../../core/contracts/store.ts'
import { placeOf } from '../../model/run-record.ts'
import type { InboxEntry, InboxReader, StoredSignal, TaskStart } from '../../storage/run-store.ts'
import type { RunCalls } from './run-calls.ts'

export type SignalRows = readonly (readonly [id: string, body: string])[]

export interface TableTaskStart extends TaskStart {
  readonly lastSignal: number
}

/** A run's inbox in the tables. The run's row counts its signals. That count orders them and versions the inbox. */
export class TableInbox implements InboxReader {
  readonly path: string
  named = new Map<string, string>()
  lastSignal = 0
  readonly #calls: RunCalls
  #lastRead = 0

  constructor(calls: RunCalls, path: string) {
    this.#calls = calls
    this.path = path
  }

  get exists(): boolean {
    return this.lastSignal > 0
  }

  get hasUnread(): boolean {
    return this.lastSignal !== this.#lastRead
  }

  see(task: TaskStart): void {
    this.lastSignal = (task as TableTaskStart).lastSignal
  }

  seeRows(lastSignal: number | null | undefined, named: SignalRows): this {
    this.lastSignal = lastSignal ?? 0
    this.named = new Map(named.map(([, body]) => JSON.parse(body) as [string, string]))
    return this
  }

  async read(_: number, isKnown: (id: string) => boolean): Promise<InboxEntry[]> {
    const request = { read: 'inbox', ...placeOf(this.path), after: this.#lastRead }
    const [last, rows, named] = await this.#calls.read<[number | null, SignalRows, SignalRows]>(request)
    this.#lastRead = this.seeRows(last, named).lastSignal
    return rows.flatMap(([id, body]) =>
      isKnown(id) ? [] : [[id, JSON.parse(body) as StoredSignal] as const],
    )
  }

  async holds(count: number, options?: CallOptions): Promise<boolean> {
    if (this.lastSignal < count) return false
    const request = { read: 'count', ...placeOf(this.path), after: count }
    return (await this.#calls.read<number>(request, options)) >= count
  }
}
