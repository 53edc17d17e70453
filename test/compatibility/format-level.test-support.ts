import { type Althing, open } from 'althing'
import pg from 'pg'
import { commandOptions } from '../../src/core/contracts/format-level.ts'
import { Child } from '../processes/support/child.ts'

export async function althingCommand(url: string, args: readonly string[], env = {}) {
  const child = Child.command([...args, '--url', url], { env })
  const { code } = await child.ending()
  return { code, out: child.lines.join('\n'), err: child.errors }
}

/** `undefined` at level 1. */
export async function levelOf({ raw }: Althing): Promise<unknown> {
  const [kv] = (await raw.range({ key: '/althing/format-level' })).kvs
  return kv && JSON.parse(Buffer.from(kv.value).toString())
}

export async function connected(url: string): Promise<pg.Client & AsyncDisposable> {
  const client = new pg.Client({ connectionString: url }).on('error', () => {})
  await client.connect()
  await client.query('set search_path = althing')
  return Object.assign(client, { [Symbol.asyncDispose]: () => client.end() })
}

/** Opens a new store that holds data from before the format levels, and so stays at level 1. */
export async function openAtLevel1(url: string): Promise<Althing> {
  const options = { timeout: '1m' } as const
  await using command = await open(url, { ...options, ...commandOptions })
  await command.store.put('earlier', true)
  return await open(url, options)
}
