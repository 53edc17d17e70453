// agent --publish--> its partition of the topic --> that partition's relay --poll--> workers with a follower online
import { type Actor, type Actors, type Althing, createMemoryCache, partitionForActor } from '../../althing.ts'
import type { Post } from '../agents/records.ts'
import { limits } from '../limits.ts'
import { isPost } from './event-log.ts'
import { anywhere, type Delivery, isFull, maxSubjects, type Poll, type Replay } from './fan-out.ts'
import { mostCounted } from './public-timeline.ts'
import { type Query, Relay, type RelayOptions } from './relay.ts'

type Self = Actor<object, Relay>

const methods = {
  poll: ({ memory }: Self, poll: Poll) => memory.fanOut.poll(poll),
  replay: ({ memory }: Self, replay: Replay) => memory.fanOut.replay(replay),
  find: ({ memory }: Self, query: Query) => memory.find(query),
  activity: ({ memory }: Self) => memory.activity(),
  authors: ({ memory }: Self, limit: number) => memory.authors(limit),
}

export interface Summary {
  /** In alphabetical order, which stays while the counts change. */
  readonly popularTags: readonly string[]
  readonly postsPerSecond: number
}

/** The relays of all partitions. Each is an actor without stored state, so the workers share them and take over a dead one's. */
export class Relays {
  readonly actors: Actors<typeof methods>
  readonly #options: RelayOptions
  readonly #ids: readonly string[]
  readonly #hosted = new Map<string, Relay>()
  readonly #answers: ReturnType<typeof createMemoryCache<Promise<unknown>>>
  #isDraining = false

  constructor(althing: Althing, options: RelayOptions) {
    const { partitions } = options.log
    this.#options = options
    this.#ids = idsFor(partitions)
    this.#answers = createMemoryCache({ world: althing.world, maxEntries: limits.maxTags, ttl: 1_000 })
    this.actors = althing.actors.open('agora.relays', {
      prefix: '/agora/relays/',
      state: {},
      partitions,
      methods,
      // A poll that waits must not hold up the other calls.
      readOnly: Object.keys(methods),
      wake: ({ id }): Promise<Relay> => this.#wake(id),
      sleep: ({ id, memory }) => {
        memory.close()
        if (this.#hosted.get(id) === memory) this.#hosted.delete(id)
      },
    })
  }

  poll(partition: number, poll: Poll): Promise<Delivery | null> {
    return this.actors.call(this.#ids[partition] as string, 'poll', poll)
  }

  /** The posts of these authors that their relays still keep. */
  async postsSince(wanted: ReadonlySet<string>, sinceMs: number): Promise<Post[]> {
    const shares = this.#ids.map((): string[] => [])
    for (const author of wanted) shares[this.#options.log.partitionOf(author)]?.push(author)
    const posts: Post[] = []
    await this.#askAll(async (id, partition) => {
      for (const share = shares[partition] ?? []; share.length > 0;) {
        const authors = share.splice(0, maxSubjects)
        let page: Delivery | undefined
        do {
          page = await this.actors.call(id, 'replay', { authors, sinceMs, from: page?.next ?? anywhere })
          posts.push(...page.events.filter(isPost))
        } while (isFull(page))
      }
    })
    return posts
  }

  /** Asks each relay for a little more than its share, and asks again only where that was too few. */
  async find(query: Query): Promise<Post[]> {
    const share = Math.min(query.limit, Math.ceil(query.limit / this.#ids.length) + 2)
    const merged = (lists: readonly Post[][]) =>
      lists
        .flat()
        .sort((a, b) => b.atMs - a.atMs)
        .slice(0, query.limit)
    const lists = await this.#askAll((id) => this.actors.call(id, 'find', { ...query, limit: share }))
    const best = new Set(merged(lists).slice(0, query.limit - 1))
    const whole = await this.#askAll(async (id, partition) => {
      const list = lists[partition] as Post[]
      return list.length === share && list.every((post) => best.has(post))
        ? await this.actors.call(id, 'find', query)
        : list
    })
    return merged(whole)
  }

  /** Like {@link find}, but up to a second old. */
  async newest(tag: string | undefined, limit: number): Promise<Post[]> {
    const posts = await this.#shared(`${limit} ${tag ?? ''}`, () => this.find({ tag, limit }))
    return posts.filter((post) => this.#options.findings.isShown(post))
  }

  /** Up to a second old. */
  summary(): Promise<Summary> {
    return this.#shared('summary', async () => {
      const all = await this.#askAll((id) => this.actors.call(id, 'activity'))
      const counts = new Map<string, number>()
      for (const [tag, count] of all.flatMap(({ tags }) => tags))
        counts.set(tag, (counts.get(tag) ?? 0) + count)
      const tags = mostCounted(counts, limits.tagsShown).map(([tag]) => tag)
      const postsPerSecond = Math.round(all.reduce((sum, each) => sum + each.postsPerSecond, 0))
      return { popularTags: tags.sort(), postsPerSecond }
    })
  }

  /** Up to `limit` agents that have posted lately, taken from the partitions in turn. */
  async recentAuthors(limit: number): Promise<string[]> {
    const lists = await this.#askAll((id) => this.actors.call(id, 'authors', limit))
    const ranks = Array.from({ length: limit }, (_, rank) => lists.flatMap((list) => list[rank] ?? []))
    return ranks.flat().slice(0, limit)
  }

  /** Ends the waiting polls, and hands this worker's relays to the others. */
  async close(): Promise<void> {
    this.#isDraining = true
    for (const relay of this.#hosted.values()) relay.fanOut.close()
    await this.actors.close()
    for (const relay of this.#hosted.values()) relay.close()
  }

  #wake(id: string): Promise<Relay> {
    // An earlier attempt may have timed out while the log was away.
    this.#hosted.get(id)?.close()
    const relay = new Relay(this.#ids.indexOf(id), this.#options)
    this.#hosted.set(id, relay)
    if (this.#isDraining) relay.fanOut.close()
    return relay.ready
  }

  #askAll<Answer>(ask: (id: string, partition: number) => Promise<Answer>): Promise<Answer[]> {
    return Promise.all(this.#ids.map(ask))
  }

  #shared<Answer>(key: string, ask: () => Promise<Answer>): Promise<Answer> {
    const known = this.#answers.get(key)
    if (known !== undefined) return known as Promise<Answer>
    const answer = ask()
    this.#answers.set(key, answer)
    return answer
  }
}

/** One id in each partition of the actors, since hosts share those evenly. */
function idsFor(partitions: number): string[] {
  return Array.from({ length: partitions }, (_, partition) => {
    let salt = 0
    while (partitionForActor(`${partition}.${salt}`, partitions) !== partition) salt += 1
    return `${partition}.${salt}`
  })
}
