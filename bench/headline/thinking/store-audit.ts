import { open } from 'althing'
import type { Post } from '../../../apps/agora/src/app/agents/records.ts'
import { type MindState, mindsName } from '../../../apps/agora/src/app/thinking/minds.ts'

/** Items of one kind, and the bytes of their keys and values. */
export interface Stock {
  count: number
  bytes: number
}

/** What a stopped server has left in its store. */
export class StoreAudit {
  readonly all: Stock = { count: 0, bytes: 0 }
  readonly posts: Stock = { count: 0, bytes: 0 }
  readonly memories: Stock = { count: 0, bytes: 0 }
  /** Those that keep a turn's start from being repeated, with their entries in the index of expiry. */
  readonly receipts: Stock = { count: 0, bytes: 0 }
  /** Each mind lists its turns of the last hour, and a few more. */
  readonly ownedTurns: Stock = { count: 0, bytes: 0 }
  histories = 0
  timers = 0
  runs = 0
  doubledPosts = 0
  longestMemory = 0
  /** Agents that are still in a turn that began before `killedMs`. They would never begin another. */
  stuck = 0
  readonly #killedMs: number
  /** The texts of all posts begin with the number of a call of the model. */
  readonly #texts = new Set<number>()
  readonly #turns = new Set<string>()

  constructor(killedMs: number) {
    this.#killedMs = killedMs
  }

  async read(url: string): Promise<this> {
    await using althing = await open(url)
    for (let key = '/', hasMore = true; hasMore;) {
      const { kvs, more } = await althing.raw.range({ key, end: '0', limit: 10_000 })
      for (const each of kvs) this.add(each.key, Buffer.from(each.value).toString('latin1'))
      key = `${kvs.at(-1)?.key}\u0000`
      hasMore = more
    }
    return this
  }

  add(key: string, value: string): void {
    const count = (stock: Stock, items = 1): void => {
      stock.count += items
      stock.bytes += key.length + value.length
    }
    count(this.all)
    if (key.startsWith(`/althing/actors/${mindsName}/due/`)) this.timers += 1
    else if (key.startsWith(`/actors/${mindsName}/now/`)) {
      if (((JSON.parse(value) as MindState['now']).sinceMs ?? Infinity) < this.#killedMs) this.stuck += 1
    } else if (key.startsWith(`/actors/${mindsName}/memory/`)) {
      const { length } = JSON.parse(value) as MindState['memory']
      count(this.memories, length)
      this.longestMemory = Math.max(this.longestMemory, length)
    } else if (key.startsWith('/althing/actors/agora/data/') && value.includes('"retryKey":"turn ')) {
      count(this.posts)
      this.#addPost(JSON.parse(value) as Post)
    } else if (/^\/althing\/transactions\/(open|ended)\//.test(key)) this.runs += 1
    else if (key.startsWith('/althing/transactions/history-expiry/')) this.histories += 1
    else if (key.startsWith('/althing/transactions/sent/'))
      count(this.receipts, Number(key.includes('/keys/')))
    else if (key.startsWith(`/althing/actors/${mindsName}/data/`) && key.includes('\twork\t'))
      count(this.ownedTurns)
  }

  #addPost({ author, retryKey, text }: Post): void {
    const [call, turn] = [Number.parseInt(text, 10), `${author} ${retryKey}`]
    if (this.#texts.has(call) || this.#turns.has(turn)) this.doubledPosts += 1
    this.#texts.add(call)
    this.#turns.add(turn)
  }
}
