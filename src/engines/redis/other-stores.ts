// Clients that set no `prefix` can land in different stores by accident, because `keyPrefix` names a store.
// They find each other through one small hash, since scanning an application's Redis is too costly.
import { refusal } from '../../core/contracts/errors.ts'
import type { Logger } from '../../core/contracts/world.ts'
import type { Link } from './link.ts'
import { defaultName } from './place.ts'
import { replyCodeOf } from './redis-errors.ts'

/** A hash whose fields are the stores that a `keyPrefix` has selected. */
const registry = `{${defaultName}}:stores`
const maxNamed = 10
const maxScans = 1_000
const scannedName = /^\{([\w.:-]*althing(?:-[0-9a-f]{12})?)\}:meta$/

export function splitWarning(own: string, others: readonly string[]): { message: string; advice: string } {
  return {
    message: `this Redis server has ${others.length === 1 ? 'two' : 'several'} Althing stores: clients of '${own}' share no jobs, locks or data with clients of '${others.join("', '")}'`,
    advice: `an ioredis keyPrefix selects a separate store. Set Althing's prefix option, or ?prefix= in the URL: the same in all processes of one application. '${own}' keeps this store`,
  }
}

/** Rejects with `conflict` if this client would create the default store beside one that a `keyPrefix` selected. */
export async function refuseSplit(link: Link, store: string): Promise<void> {
  if (store !== defaultName) return
  const names = await registered(link).catch(orIfOutOfReach<string[]>([]))
  const [first] = names.length > 1 ? await existing(link, names, '') : []
  if (first === undefined || first === defaultName) return
  const message = `an ioredis keyPrefix has selected the store '${first}' on this server, and this client would begin another. Add ?prefix=${first} to the URL to share it, or ?prefix=${defaultName} for a separate store`
  throw refusal('conflict', message, { field: 'prefix' })
}

/** Warns a client without `prefix`, once, when the server has another store that was not chosen by name. */
export class SplitWatch {
  readonly #logger: Logger
  readonly #store: string
  #isOver = false

  constructor(logger: Logger, store: string) {
    this.#logger = logger
    this.#store = store
  }

  /** Registers this store, and checks for others. Never rejects. */
  async check(connection: { link(): Promise<Link> }): Promise<void> {
    if (this.#isOver) return
    const store = this.#store
    try {
      const link = await connection.link()
      // Registering comes first, so that two clients that start together cannot both miss each other.
      if (store !== defaultName) await link.command('hsetnx', [registry, store, '']).catch(this.#failed)
      const others = await existing(link, await registered(link), store)
      if (others.length > 0) {
        const { message, advice } = splitWarning(store, others)
        this.#logger.log('warn', message, { store, advice })
        this.#isOver = true
      }
    } catch (error) {
      this.#failed(error)
    }
  }

  readonly #failed = (error: unknown): void => {
    this.#isOver ||= isOutOfReach(error)
  }
}

/** Records that clients now choose this store, or another, by name. Never rejects. */
export async function unregister(connection: { link(): Promise<Link> }, store: string): Promise<void> {
  await connection
    .link()
    .then((link) => link.command('hdel', [registry, store]))
    .catch(() => {})
}

/**
 * For `doctor`. A store need not be registered, so this also scans about a million keys of one server. `isRegistered`
 * is true if a client reaches `own` through its `keyPrefix`.
 */
export async function findOtherStores(
  link: Link,
  own: string,
  mayScan: boolean,
): Promise<{ readonly others: readonly string[]; readonly isRegistered: boolean }> {
  const names = await registered(link).catch(orIfOutOfReach<string[]>([]))
  const scanned = mayScan ? await scan(link).catch(orIfOutOfReach<string[]>([])) : []
  const others = await existing(link, [...new Set([...names, ...scanned])], own)
  return { others, isRegistered: own !== defaultName && names.includes(own) }
}

/** Whether the ACL forbids a key, or the client reaches only one node of a Cluster. */
export function isOutOfReach(error: unknown): boolean {
  return ['NOPERM', 'MOVED'].includes(replyCodeOf(error) ?? '')
}

function orIfOutOfReach<T>(instead: T): (error: unknown) => T {
  return (error) => {
    if (isOutOfReach(error)) return instead
    throw error
  }
}

async function registered(link: Link): Promise<string[]> {
  return [defaultName, ...((await link.command('hkeys', [registry])) as Buffer[]).map(String)]
}

/** Returns the names of the stores that exist. A store that this client may not read counts as existing. */
async function existing(link: Link, names: readonly string[], own: string): Promise<string[]> {
  const found: string[] = []
  for (const name of names) {
    if (name === own) continue
    if ((await link.command('hexists', [`{${name}}:meta`, 'id']).catch(orIfOutOfReach(1))) === 1)
      found.push(name)
    if (found.length === maxNamed || link.isOver) break
  }
  return found
}

async function scan(link: Link): Promise<string[]> {
  const names: string[] = []
  for (let i = 0, cursor = '0'; i < maxScans; i++) {
    const args = [cursor, 'match', '{*althing*}:meta', 'count', '1000']
    const [next, keys] = (await link.command('scan', args)) as [Buffer, Buffer[]]
    names.push(...keys.flatMap((key) => scannedName.exec(String(key))?.[1] ?? []))
    cursor = String(next)
    if (cursor === '0') break
  }
  return names
}
