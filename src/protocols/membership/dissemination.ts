import { claimBytes } from './claim.ts'
import type { Claim, MemberId } from './types.ts'

interface News {
  readonly claim: Claim
  readonly bytes: number
  sent: number
}

/**
 * The gossip queue: claims that this member piggybacks on its messages (SWIM, section 4.1). Each is sent a bounded
 * number of times, least sent first. A newer claim about a member replaces the older one.
 */
export class Dissemination {
  readonly #news = new Map<MemberId, News>()
  /** The queued claims, indexed by how often they were sent. Each map is ordered oldest first. */
  readonly #bySent: Map<MemberId, News>[] = []

  get size(): number {
    return this.#news.size
  }

  /** Queues a claim, with its send count at 0. */
  add(claim: Claim): void {
    this.remove(claim.id)
    const news = { claim, bytes: claimBytes(claim), sent: 0 }
    this.#news.set(claim.id, news)
    this.#level(0).set(claim.id, news)
  }

  remove(id: MemberId): void {
    const news = this.#news.get(id)
    if (news === undefined) return
    this.#news.delete(id)
    this.#bySent[news.sent]?.delete(id)
  }

  /** Picks claims of at most `bytes` in all for one message. A claim leaves the queue after `limit` sends. */
  take(bytes: number, limit: number, except?: MemberId): Claim[] {
    const taken: News[] = []
    let bytesLeft = bytes
    for (const level of this.#bySent) {
      for (const news of level.values()) {
        if (news.bytes > bytesLeft || news.claim.id === except) continue
        bytesLeft -= news.bytes
        taken.push(news)
      }
    }
    for (const news of taken) this.#countSend(news, limit)
    return taken.map(({ claim }) => claim)
  }

  #countSend(news: News, limit: number): void {
    const { id } = news.claim
    this.#bySent[news.sent]?.delete(id)
    news.sent++
    if (news.sent >= limit) this.#news.delete(id)
    else this.#level(news.sent).set(id, news)
  }

  #level(sent: number): Map<MemberId, News> {
    let level = this.#bySent[sent]
    while (level === undefined) {
      this.#bySent.push(new Map())
      level = this.#bySent[sent]
    }
    return level
  }
}
