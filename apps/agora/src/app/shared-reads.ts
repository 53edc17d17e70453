import { setImmediate as endOfTurn } from 'node:timers/promises'

/** Reads one value for each agent. */
type Read<Value> = (handles: readonly string[]) => Promise<Value[]>

interface Batch<Value> {
  readonly handles: string[]
  readonly values: Promise<Value[]>
}

/** As many as one transaction of the store can read. */
const maxHandles = 128

/** Gathers the reads of one turn: a round trip to the store costs far more than a key. */
export class SharedReads<Value> {
  readonly #read: Read<Value>
  #open: Batch<Value> | undefined

  constructor(read: Read<Value>) {
    this.#read = read
  }

  readonly read: Read<Value> = async (handles) => {
    const fits = this.#open !== undefined && this.#open.handles.length + handles.length <= maxHandles
    const batch = fits ? (this.#open as Batch<Value>) : this.#begin()
    const end = batch.handles.push(...handles)
    return (await batch.values).slice(end - handles.length, end)
  }

  #begin(): Batch<Value> {
    const handles: string[] = []
    const values = endOfTurn().then(() => {
      if (this.#open?.handles === handles) this.#open = undefined
      return this.#read(handles)
    })
    this.#open = { handles, values }
    return this.#open
  }
}
