// Opens the store of a command, with all blocks. They load only when the command needs more than bare keys.
import type { World } from '../core/contracts/world.ts'
import type { Althing, OpenOptions } from './althing.ts'
import { openCluster } from '../engines/open/open-engine.ts'
import type { Store } from '../core/contracts/store.ts'
import { parseClusterUrl } from '../engines/open/cluster-url.ts'
import { commandOptions } from '../core/contracts/format-level.ts'
import { type TargetOptions, withOpened, throughOwner } from '../cli/target.ts'

type StoreOptions = Pick<OpenOptions, 'accept' | 'configKeys' | 'clusterId' | 'mustExist' | 'timeout'>

/** Opens the store, runs `work`, and closes the store. Shows progress if opening takes over a second. */
export function withStore<T>(
  options: TargetOptions,
  work: (althing: Althing, url: string) => Promise<T>,
  openOptions: StoreOptions = {},
): Promise<T> {
  return withOpened(
    options,
    (url, world, found) => openShared(url, world, { accept: options.accept, ...openOptions, ...found }),
    work,
  )
}

/** {@link withStore} for work on bare keys. On a cluster it loads only the client, and no block. */
export function withRawStore<T>(
  options: TargetOptions,
  work: (raw: Store, url: string) => Promise<T>,
): Promise<T> {
  return withOpened(options, openRaw, ({ raw }, url) => work(raw, url))
}

async function openRaw(
  url: string,
  world: World,
  options: StoreOptions,
): Promise<Pick<Althing, 'raw' | 'close'>> {
  const raw = await throughOwner(url, world)
  if (raw !== undefined) return { raw, close: () => raw.close() }
  if (!url.startsWith('althing://') || parseClusterUrl(url).shards !== undefined)
    return await openStore(url, undefined, options)
  const { store } = await openCluster(url, { ...options, world }, {})
  return { raw: store, close: () => store.close() }
}

/** Like {@link openStore}, but reaches a folder that is in use through the process that owns it. */
async function openShared(url: string, world: World, options: StoreOptions): Promise<Althing> {
  const store = await throughOwner(url, world)
  if (store === undefined) return await openStore(url, world, options)
  const { Althing } = await import('./althing.ts')
  return new Althing(store, world, { ...options, url })
}

/** Calls `open()` for a command. A `file:` store gets its own world, since `world` is rooted in the current folder. */
export async function openStore(url: string, world?: World, options: StoreOptions = {}): Promise<Althing> {
  const { open } = await import('./althing.ts')
  const applicable = url.startsWith('althing:')
    ? options
    : { ...options, clusterId: undefined, mustExist: undefined }
  return await open(url, { ...applicable, ...commandOptions, ...(!url.startsWith('file:') && { world }) })
}
