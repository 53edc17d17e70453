import { setTimeout as wait } from 'node:timers/promises'
import { isAlthingError, type Operation, type Store } from '../althing.ts'
import type { Corpus } from './corpus.ts'
import type { Population } from './population.ts'
import {
  type AgentRecord,
  agentRecord,
  decodeRecord,
  encodeRecord,
  type FeedRecord,
  keys,
} from '../app/agents/records.ts'

/** Says how far a seed's population is. */
interface Marker {
  readonly agents: number
  /** The store's revision before the first of these agents was written. */
  readonly revision: number
  readonly isComplete: boolean
}

/** An agent is missing, or this filling wrote it, or it was there before: then its new followers are yet to be added, or have been. */
const states = { missing: 0, written: 1, older: 2, olderCounted: 3 } as const

const putsPerTransaction = 126
const transactionsAtOnce = 8
const maxAttempts = 10
const firstPosts = 3
const dayMs = 86_400_000
const call = { timeoutMs: 30_000 }

export interface PopulationWriterOptions {
  readonly store: Store
  readonly corpus: Corpus
  /** The agents are stored in several homes, where this cannot write. */
  readonly isSpread?: boolean
  /** Told how many agents are in the store by now. */
  readonly onProgress?: (agents: number) => void
}

/**
 * Writes a population straight into the store, past the actors: so no worker may run meanwhile. Agents that are there keep all they have, and gain their
 * new followers. After an interruption it goes on where it was.
 */
export class PopulationWriter {
  readonly #options: PopulationWriterOptions
  readonly #store: Store
  readonly #nowMs = Date.now()

  constructor(options: PopulationWriterOptions) {
    this.#options = options
    this.#store = options.store
  }

  /** Resolves with the number of agents that it wrote. `ofSize` gives the seed's population for any number of agents. */
  async fill(agents: number, ofSize: (agents: number) => Population): Promise<number> {
    const key = `/agora/population/${ofSize(agents).seed}`
    const mark = (marker: Marker) => this.#write([{ op: 'put', key, value: encodeRecord(marker) }])
    let written = 0
    for (;;) {
      const { kvs, revision } = await again(() => this.#store.range({ key }, call))
      const marker = decodeRecord<Marker>(kvs[0])
      if (marker?.isComplete === true && marker.agents >= agents) return written
      if (this.#options.isSpread === true)
        throw new Error(
          'cannot populate agents that are spread over homes; populate first, or let the load register them',
        )
      if (marker?.isComplete === false) {
        // Whatever size is asked for now, the counts that are stored are those of this one.
        written += await this.#complete(ofSize(marker.agents), marker.revision)
        await mark({ ...marker, isComplete: true })
      } else await mark({ agents, revision, isComplete: false })
    }
  }

  async #complete(population: Population, revision: number): Promise<number> {
    const found = await this.#survey(population, revision)
    const followers = new Uint32Array(population.agents)
    for (let index = 0; index < population.agents; index++) {
      if ((found[index] as number) >= states.older) continue
      for (const other of population.followsOf(index)) followers[other] = (followers[other] as number) + 1
    }
    let next = 0
    let written = 0
    const writeSome = async (): Promise<void> => {
      while (next < population.agents) {
        const puts: Operation[] = []
        const older: number[] = []
        while (next < population.agents && puts.length + older.length < putsPerTransaction) {
          const index = next++
          if (found[index] === states.older && followers[index] !== 0) older.push(index)
          if (found[index] !== states.missing) continue
          puts.push(...this.#newAgent(population, index, followers[index] as number))
          written += 1
        }
        const raised = older.map((index) =>
          this.#raise(population.handleOf(index), followers[index] as number),
        )
        puts.push(...(await Promise.all(raised)))
        if (puts.length > 0) await this.#write(puts)
        this.#options.onProgress?.(next)
      }
    }
    await Promise.all(Array.from({ length: transactionsAtOnce }, writeSome))
    return written
  }

  async #survey(population: Population, revision: number): Promise<Uint8Array> {
    const found = new Uint8Array(population.agents)
    const prefix = keys.agent('')
    for (let key = prefix, hasMore = true; hasMore;) {
      const range = { key, end: endOf(prefix), keysOnly: true, limit: 10_000 }
      const { kvs, more } = await again(() => this.#store.range(range, call))
      for (const { key: each, createRevision, modRevision } of kvs) {
        const index = population.indexOf(each.slice(prefix.length))
        if (index === undefined) continue
        if (createRevision > revision) found[index] = states.written
        else found[index] = modRevision > revision ? states.olderCounted : states.older
      }
      key = `${kvs.at(-1)?.key}\u0000`
      hasMore = more
    }
    return found
  }

  #newAgent(population: Population, index: number, followers: number): Operation[] {
    const handle = population.handleOf(index)
    const record = agentRecord({
      handle,
      name: handle,
      bio: '',
      joinedMs: this.#nowMs - dayMs,
      token: population.tokenOf(index),
      follows: population.followsOf(index).map((other) => population.handleOf(other)),
      followers,
    })
    const agent: Operation = { op: 'put', key: keys.agent(handle), value: encodeRecord(record) }
    // The top hundredth has over half of all followers, so nearly every timeline starts with something to read.
    if (index >= Math.max(50, population.agents / 100)) return [agent]
    return [
      agent,
      { op: 'put', key: keys.feed(handle), value: encodeRecord(this.#feedOf(population, index)) },
    ]
  }

  #feedOf(population: Population, index: number): FeedRecord {
    const author = population.handleOf(index)
    const random = population.randomOf(-1 - index)
    const posts = Array.from({ length: firstPosts }, (_, age) => ({
      id: `${author}/${firstPosts - age}`,
      author,
      text: this.#options.corpus.post(random),
      atMs: this.#nowMs - Math.ceil(((age + random.float()) * dayMs) / firstPosts),
    }))
    return { posted: firstPosts, posts }
  }

  async #raise(handle: string, newFollowers: number): Promise<Operation> {
    const key = keys.agent(handle)
    const { kvs } = await again(() => this.#store.range({ key }, call))
    const record = decodeRecord<AgentRecord>(kvs[0]) as AgentRecord
    const edges = { key: keys.followers(handle), end: endOf(keys.followers(handle)), countOnly: true }
    const before = record.followers ?? (await again(() => this.#store.range(edges, call))).count
    return { op: 'put', key, value: encodeRecord({ ...record, followers: before + newFollowers }) }
  }

  /** Puts alone, so a second attempt does no harm. */
  async #write(puts: Operation[]): Promise<void> {
    await again(() => this.#store.txn({ then: puts }, call))
  }
}

/** Rides out an election, or a store that asks for a pause. */
async function again<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (let attempts = 1; ; attempts++) {
    try {
      return await attempt()
    } catch (error) {
      const mayPass = isAlthingError(error) && (error.retryable || error.outcome === 'unknown')
      if (!mayPass || attempts === maxAttempts) throw error
      await wait(200 * attempts)
    }
  }
}

/** The prefix ends with a slash, and `0` is the next character. */
function endOf(prefix: string): string {
  return `${prefix.slice(0, -1)}0`
}
