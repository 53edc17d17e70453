export interface BatcherOptions<Item> {
  /** The maximum number of batches in flight. */
  readonly lanes: number
  /** The size limit of a batch. A larger item is a batch by itself. */
  readonly bytesMax?: number
  bytesOf?(item: Item): number
  /** Returns how many of the first items may share a batch: at least one. */
  maxCount(items: readonly Item[]): number
  /** Calls `start` later. Items that arrive until then share a batch. */
  defer(start: () => void): void
  /** Holds batches back although a lane is free. Call `schedule` when the reason has ended. */
  isHeld?(inFlight: number): boolean
  /** Sends one batch, and never rejects. A lane has one batch at a time. */
  run(items: Item[], lane: number): Promise<void>
}

/** Sends items in order, in batches that grow while all lanes are busy. Its owner must bound `length` and `bytes`. */
export class Batcher<Item> {
  readonly #options: BatcherOptions<Item>
  readonly #items: Item[] = []
  readonly #freeLanes: number[]
  #bytes = 0
  #isDue = false

  constructor(options: BatcherOptions<Item>) {
    this.#options = options
    this.#freeLanes = Array.from({ length: options.lanes }, (_, lane) => lane).reverse()
  }

  get length(): number {
    return this.#items.length
  }

  get bytes(): number {
    return this.#bytes
  }

  add(item: Item): void {
    this.#items.push(item)
    this.#bytes += this.#bytesOf(item)
    this.schedule()
  }

  /** Returns items to the front of the queue. */
  putBack(items: readonly Item[]): void {
    for (const item of items) this.#bytes += this.#bytesOf(item)
    this.#items.unshift(...items)
    this.schedule()
  }

  remove(item: Item): void {
    const at = this.#items.indexOf(item)
    if (at < 0) return
    this.#items.splice(at, 1)
    this.#bytes -= this.#bytesOf(item)
  }

  /** Empties the queue, and returns the items that were waiting. */
  clear(): Item[] {
    this.#bytes = 0
    return this.#items.splice(0)
  }

  schedule(): void {
    if (this.#isDue || !this.#mayStart()) return
    this.#isDue = true
    this.#options.defer(() => {
      this.#isDue = false
      while (this.#mayStart()) void this.#run(this.#freeLanes.pop() as number)
    })
  }

  #mayStart(): boolean {
    const free = this.#freeLanes.length
    return free > 0 && this.length > 0 && this.#options.isHeld?.(this.#options.lanes - free) !== true
  }

  async #run(lane: number): Promise<void> {
    await this.#options.run(this.#take(), lane)
    this.#freeLanes.push(lane)
    this.schedule()
  }

  #take(): Item[] {
    const { bytesMax = Number.POSITIVE_INFINITY } = this.#options
    const maxCount = Math.min(this.length, this.#options.maxCount(this.#items))
    let count = 0
    for (let bytes = 0; count < maxCount; count++) {
      const itemBytes = this.#bytesOf(this.#items[count] as Item)
      bytes += itemBytes
      if (count > 0 && bytes > bytesMax) break
      this.#bytes -= itemBytes
    }
    return this.#items.splice(0, count)
  }

  #bytesOf(item: Item): number {
    return this.#options.bytesOf?.(item) ?? 0
  }
}
