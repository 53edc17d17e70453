// The keys of a Redis, as commands that make them again. Unlike RDB, these load into any version, and into Valkey.
import { Redis } from 'ioredis'

/** Each character of an argument is one byte. */
type Command = readonly [string, ...string[]]
export type RedisDump = readonly Command[]

const textOf = (reply: unknown): unknown =>
  Array.isArray(reply) ? reply.map(textOf) : Buffer.isBuffer(reply) ? reply.toString('latin1') : String(reply)

async function call<Reply = string[]>(redis: Redis, ...[name, ...args]: Command): Promise<Reply> {
  return textOf(await redis.callBuffer(name, ...args.map((arg) => Buffer.from(arg, 'latin1')))) as Reply
}

async function commandsFor(redis: Redis, key: string): Promise<RedisDump> {
  const type = await call<string>(redis, 'TYPE', key)
  switch (type) {
    case 'none':
      return []
    case 'string':
      return [['SET', key, await call<string>(redis, 'GET', key)]]
    case 'hash':
      return [['HSET', key, ...(await call(redis, 'HGETALL', key))]]
    case 'list':
      return [['RPUSH', key, ...(await call(redis, 'LRANGE', key, '0', '-1'))]]
    case 'set':
      return [['SADD', key, ...(await call(redis, 'SMEMBERS', key))]]
    case 'zset':
      // Reversed, each score comes before its member.
      return [['ZADD', key, ...(await call(redis, 'ZRANGE', key, '0', '-1', 'WITHSCORES')).flat().reverse()]]
    case 'stream': {
      const entries = await call<[string, string[]][]>(redis, 'XRANGE', key, '-', '+')
      const info = await call(redis, 'XINFO', 'STREAM', key)
      const lastId = info[info.indexOf('last-generated-id') + 1] as string
      if (entries.length === 0) return [['XADD', key, 'MAXLEN', '0', lastId, '', '']]
      return [
        ...entries.map(([id, fields]): Command => ['XADD', key, id, ...fields]),
        ['XSETID', key, lastId],
      ]
    }
    default:
      throw new Error(`cannot dump ${key}, which is a ${type}`)
  }
}

/** Writes stay paused afterwards: stop the server. */
export async function dumpRedis(url: string): Promise<RedisDump> {
  const redis = new Redis(url)
  try {
    await call(redis, 'CLIENT', 'PAUSE', '300000', 'WRITE')
    const commands: Command[] = []
    for (const key of (await call(redis, 'KEYS', '*')).sort()) {
      commands.push(...(await commandsFor(redis, key)))
      const ttlMs = await call<string>(redis, 'PTTL', key)
      if (Number(ttlMs) > 0) commands.push(['PEXPIRE', key, ttlMs])
    }
    return commands
  } finally {
    redis.disconnect()
  }
}

export async function loadRedis(url: string, commands: RedisDump): Promise<void> {
  const redis = new Redis(url)
  try {
    await Promise.all(commands.map((command) => call(redis, ...command)))
    // A rate limit's bucket holds the microsecond at which it expires. It moves with the TTL, or recordings would refill with age.
    for (const [name, key = '', ttlMs] of commands)
      if (name === 'PEXPIRE' && key.startsWith('{althing}:r/'))
        await call(redis, 'SET', key, String((Date.now() + Number(ttlMs)) * 1_000), 'KEEPTTL')
  } finally {
    redis.disconnect()
  }
}
