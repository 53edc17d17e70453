// Reads and removes the jobs of a real BullMQ queue in its Redis, for `queue-import.ts`.
import { checkOptions } from '../../engines/redis/options.ts'
import { loadRedisLibrary, type RedisClient } from '../../engines/redis/library.ts'
import { redisError } from '../../engines/redis/redis-errors.ts'

/** The keys in which BullMQ keeps jobs that have not started. Before version 6, a paused queue had its own list. */
export const sources = ['wait', 'paused', 'prioritized', 'delayed'] as const
export type Source = (typeof sources)[number]

/** A job with the fields of its hash in BullMQ's Redis. */
export interface RedisJob {
  readonly id: string
  readonly fields: Readonly<Record<string, string>>
}

export interface TakeRequest {
  readonly source: Source
  /** How many of the first jobs to skip. */
  readonly skip: number
  readonly most: number
  /** The size limit for a job's data. A larger job stays in BullMQ. */
  readonly bytesMax: number
  /** Only counts the jobs. */
  readonly isDryRun: boolean
}

export interface Taken {
  /** How many jobs were examined. */
  readonly seen: number
  /** How many of them belong to flows and schedulers, and so stay. */
  readonly tied: number
  /** How many of them are too large or have too long an id, and so stay. */
  readonly unfit: number
}

// Moves the oldest jobs from a source to the list KEYS[1], where BullMQ's workers do not find them. The children and
// parents of flows, and the next job of a scheduler, stay. A delayed job's due time exists only in its score, as
// time * 4096, so it is copied into its hash. ARGV: prefix, source, jobs to skip and to take, most data bytes, dry run.
const takeScript = `
local prefix, source, skip, most = ARGV[1], ARGV[2], tonumber(ARGV[3]), tonumber(ARGV[4])
local key, isList = prefix .. source, source == 'wait' or source == 'paused'
local ids = isList and redis.call('LRANGE', key, -skip - most, -skip - 1) or redis.call('ZRANGE', key, skip, skip + most - 1)
local tied, unfit = 0, 0
for i = 1, #ids do
  local id = isList and ids[#ids + 1 - i] or ids[i]
  local job = prefix .. id
  local isTied = redis.call('HEXISTS', job, 'parentKey') == 1 or redis.call('HEXISTS', job, 'rjk') == 1
    or redis.call('EXISTS', job .. ':processed', job .. ':dependencies') > 0
  if isTied or redis.call('EXISTS', job) == 0 then
    tied = tied + 1
  elseif redis.call('HSTRLEN', job, 'data') > tonumber(ARGV[5]) or #id > 256 or string.find(id, '%c') then
    unfit = unfit + 1
  elseif ARGV[6] == '0' then
    if source == 'delayed' then
      redis.call('HSET', job, 'althingDueMs', string.format('%.0f', math.floor(redis.call('ZSCORE', key, id) / 4096)))
    end
    redis.call('RPUSH', KEYS[1], id)
    if isList then redis.call('LREM', key, -1, id) else redis.call('ZREM', key, id) end
  end
end
return { #ids, tied, unfit }`

export class RedisQueue {
  readonly #client: RedisClient
  readonly #prefix: string
  /** The key of the list that holds the jobs which are hidden from BullMQ's workers. */
  readonly #taken: string

  private constructor(client: RedisClient, prefix: string) {
    this.#client = client
    this.#prefix = prefix
    this.#taken = `${prefix}althing`
  }

  /** `prefix` is BullMQ's key prefix, by default `bull`. */
  static async open(url: string, prefix: string, queue: string): Promise<RedisQueue> {
    const { source } = checkOptions({ url })
    const { Redis } = await loadRedisLibrary()
    const client = new Redis({
      ...('config' in source ? source.config : {}),
      lazyConnect: true,
      retryStrategy: () => null,
    })
    client.on('error', () => {})
    try {
      await client.connect()
    } catch (error) {
      throw redisError(error)
    }
    return new RedisQueue(client, `${prefix}:${queue}:`)
  }

  /** Hides jobs from BullMQ's workers, so that no job runs on both sides. */
  async take({ source, skip, most, bytesMax, isDryRun }: TakeRequest): Promise<Taken> {
    const args = [this.#prefix, source, String(skip), String(most), String(bytesMax), isDryRun ? '1' : '0']
    const reply = await this.#call('EVAL', takeScript, '1', this.#taken, ...args)
    const [seen, tied, unfit] = reply as [number, number, number]
    return { seen, tied, unfit }
  }

  /** Returns the jobs that were taken and are not deleted yet. */
  async taken(): Promise<readonly RedisJob[]> {
    const ids = (await this.#call('LRANGE', this.#taken, '0', '-1')) as Buffer[]
    return await Promise.all(
      ids.map(async (id) => {
        const flat = ((await this.#call('HGETALL', `${this.#prefix}${id}`)) as Buffer[]).map(String)
        const fields = flat.flatMap((name, i) => (i % 2 === 0 ? [[name, flat[i + 1] ?? '']] : []))
        return { id: String(id), fields: Object.fromEntries(fields) as Record<string, string> }
      }),
    )
  }

  /** Deletes jobs that were taken. */
  async delete(ids: readonly string[]): Promise<void> {
    await Promise.all(
      ids.map(async (id) => {
        // The hash goes first, because nothing could find it once it has left the list.
        await this.#call('DEL', `${this.#prefix}${id}`, `${this.#prefix}${id}:logs`)
        await this.#call('LREM', this.#taken, '1', id)
      }),
    )
  }

  /** Counts the jobs and schedulers that an import leaves in BullMQ. */
  async rest(): Promise<Readonly<Record<'active' | 'completed' | 'failed' | 'schedulers', number>>> {
    const count = async (command: string, kind: string): Promise<number> =>
      (await this.#call(command, `${this.#prefix}${kind}`)) as number
    return {
      active: await count('LLEN', 'active'),
      completed: await count('ZCARD', 'completed'),
      failed: await count('ZCARD', 'failed'),
      schedulers: await count('ZCARD', 'repeat'),
    }
  }

  /** Whether BullMQ has ever used this queue. */
  async exists(): Promise<boolean> {
    return (await this.#call('EXISTS', `${this.#prefix}meta`)) === 1
  }

  close(): void {
    this.#client.disconnect()
  }

  async #call(command: string, ...args: readonly string[]): Promise<unknown> {
    try {
      return await this.#client.callBuffer(command, args)
    } catch (error) {
      throw redisError(error)
    }
  }
}
