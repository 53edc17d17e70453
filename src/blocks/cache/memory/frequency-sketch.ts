import { mixBits } from '../../../core/base/mix-bits.ts'

/** 64 bytes with 128 counters of 4 bits, so the four counters of a key are in one line of the processor's cache. */
const blockWords = 16
/** Together 8 bytes for each entry. */
const entriesPerBlock = 8
const maxCount = 15

/**
 * About how often each of many keys was seen lately: a count-min sketch. All counts are halved after ten times as many sightings as there are entries, so what was
 * popular once is forgotten (Einziger, Friedman and Manes, "TinyLFU", 2017).
 */
export class FrequencySketch {
  #counters = new Uint32Array(blockWords * 8)
  #seen = 0

  /** Sightings from one halving to the next. */
  get period(): number {
    return (this.#counters.length / blockWords) * entriesPerBlock * 10
  }

  /** Makes room to tell the keys of so many entries apart. What was counted stays. */
  grow(entries: number): void {
    while ((this.#counters.length / blockWords) * entriesPerBlock < entries) {
      const counters = new Uint32Array(this.#counters.length * 2)
      // A key is found in the first half or the second, by one more bit of its hash.
      counters.set(this.#counters)
      counters.set(this.#counters, this.#counters.length)
      this.#counters = counters
    }
  }

  add(hash: number): void {
    const counters = this.#counters
    let word = this.#firstWord(hash)
    let choice = mixBits(hash)
    let isMore = false
    for (let row = 0; row < 4; row++) {
      const at = word + (choice & 3)
      const shift = choice & 0x1c
      const counter = counters[at] as number
      if (((counter >>> shift) & maxCount) < maxCount) {
        counters[at] = counter + (1 << shift)
        isMore = true
      }
      word += 4
      choice >>>= 5
    }
    if (isMore) this.#seen++
    if (this.#seen >= this.period) this.#halve()
  }

  /** 0..15, seldom too much. */
  count(hash: number): number {
    let word = this.#firstWord(hash)
    let choice = mixBits(hash)
    let least = maxCount
    for (let row = 0; row < 4; row++) {
      const counter = this.#counters[word + (choice & 3)] as number
      least = Math.min(least, (counter >>> (choice & 0x1c)) & maxCount)
      word += 4
      choice >>>= 5
    }
    return least
  }

  #firstWord(hash: number): number {
    return (hash & (this.#counters.length / blockWords - 1)) * blockWords
  }

  #halve(): void {
    for (let at = 0; at < this.#counters.length; at++) {
      this.#counters[at] = ((this.#counters[at] as number) >>> 1) & 0x77777777
    }
    this.#seen >>>= 1
  }
}
