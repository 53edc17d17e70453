/** A slot has four integers: the hash, its chunk's number (0 if free), and the start and end of its bytes. */
const slotWidth = 4
const chunkBytes = { first: 512, max: 64 * 1024 }
const emptySlots = new Int32Array(slotWidth)

/**
 * A hash map of strings, stored in buffers that the garbage collector need not trace. Its memory is freed only as a
 * whole. Names must have no tabs. The caller hashes them, so one hash serves several tables.
 */
export class TextTable {
  size = 0
  readonly #chunks: Buffer[] = []
  #slots = emptySlots
  #takenSlots = 0
  #usedBytes = 0

  get(name: string, hash: number): string | undefined {
    const at = this.#find(name, hash)
    return this.#slots[at + 1] === 0 ? undefined : this.#textAt(at).slice(name.length + 1)
  }

  set(name: string, hash: number, value: string): void {
    if (2 * (this.#takenSlots + 1) * slotWidth > this.#slots.length) this.#grow()
    const at = this.#find(name, hash)
    const slots = this.#slots
    if (slots[at + 1] === 0) {
      this.size++
      this.#takenSlots++
    }
    const text = `${name}\t${value}`
    const chunk = this.#chunkFor(text)
    slots[at] = hash
    slots[at + 1] = this.#chunks.length
    slots[at + 2] = this.#usedBytes
    this.#usedBytes += chunk.write(text, this.#usedBytes)
    slots[at + 3] = this.#usedBytes
  }

  /** The slot stays taken, so that searches go past it. */
  delete(name: string, hash: number): void {
    const at = this.#find(name, hash)
    if (this.#slots[at + 1] === 0) return
    this.#slots[at + 3] = this.#slots[at + 2] as number
    this.size--
  }

  *names(): Generator<string> {
    for (let at = 0; at < this.#slots.length; at += slotWidth)
      if (this.#slots[at + 2] !== this.#slots[at + 3]) yield this.#textAt(at).split('\t', 1)[0] as string
  }

  /** Returns the name's slot, or the free slot where it belongs. */
  #find(name: string | undefined, hash: number): number {
    const slots = this.#slots
    const mask = slots.length - 1
    for (let at = (hash * slotWidth) & mask; ; at = (at + slotWidth) & mask) {
      if (slots[at + 1] === 0) return at
      if (slots[at] !== hash || name === undefined) continue
      // Decoded like the stored one, in case it has a lone surrogate.
      if (this.#textAt(at).startsWith(Buffer.from(`${name}\t`).toString())) return at
    }
  }

  #textAt(at: number): string {
    const chunk = this.#chunks[(this.#slots[at + 1] as number) - 1] as Buffer
    return chunk.toString('utf8', this.#slots[at + 2], this.#slots[at + 3])
  }

  #chunkFor(text: string): Buffer {
    const last = this.#chunks.at(-1)
    const room = (last?.length ?? 0) - this.#usedBytes
    if (last !== undefined && (3 * text.length <= room || Buffer.byteLength(text) <= room)) return last
    const bytes = last === undefined ? chunkBytes.first : Math.min(chunkBytes.max, 2 * last.length)
    const chunk = Buffer.allocUnsafeSlow(Math.max(bytes, Buffer.byteLength(text)))
    this.#chunks.push(chunk)
    this.#usedBytes = 0
    return chunk
  }

  #grow(): void {
    const old = this.#slots
    this.#slots = new Int32Array(Math.max(32 * slotWidth, 2 * old.length))
    for (let from = 0; from < old.length; from += slotWidth) {
      if (old[from + 1] === 0) continue
      const to = this.#find(undefined, old[from] as number)
      for (let i = 0; i < slotWidth; i++) this.#slots[to + i] = old[from + i] as number
    }
  }
}
