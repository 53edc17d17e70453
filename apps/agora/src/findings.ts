import type { Post } from './records.ts'

export interface Muted {
  readonly handle: string
  readonly reason: 'posts too much' | 'repeats itself'
  readonly fromMs: number
  readonly untilMs: number
}

export interface Trending {
  /** In the order of the alphabet: it stays while the numbers change. */
  readonly tags: readonly string[]
  readonly untilMs: number
}

export type Finding = Muted | Trending

/** What the analysis of posts has found, as one worker knows it. */
export class Findings {
  /** The one whose time ends first comes first. */
  readonly #muted = new Map<string, Muted>()
  #trending: Trending | undefined

  take(finding: Finding): void {
    if ('tags' in finding) {
      this.#trending = finding
      return
    }
    for (const [handle, { untilMs }] of this.#muted) {
      if (untilMs >= finding.fromMs) break
      this.#muted.delete(handle)
    }
    const { fromMs } = this.#muted.get(finding.handle) ?? finding
    this.#muted.delete(finding.handle)
    this.#muted.set(finding.handle, { ...finding, fromMs })
  }

  trendingTags(nowMs: number): readonly string[] | undefined {
    return this.#trending !== undefined && nowMs < this.#trending.untilMs ? this.#trending.tags : undefined
  }

  muted(nowMs: number): Muted[] {
    return [...this.#muted.values()].filter(({ untilMs }) => nowMs < untilMs)
  }

  isMuted({ author, atMs }: Post): boolean {
    const muted = this.#muted.get(author)
    return muted !== undefined && muted.fromMs <= atMs && atMs < muted.untilMs
  }
}
