import { detached } from '../../core/base/async-context.ts'
import { invalidArgument, refusal, isAlthingError } from '../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { EngineAdapters } from '../engine-adapters.ts'
import type { ClientSecurity } from './client-security.ts'
import { engineKindOf, type EngineOptions, type Engine } from './open-engine.ts'
import { readPlainFile } from '../../world/input-file.ts'
import { checkedHomeName, mainHome } from '../../core/contracts/home-names.ts'
import { parseClusterUrl } from './cluster-url.ts'
import { every } from '../../core/contracts/every.ts'
import type { Timer } from '../../core/contracts/world.ts'
import type { HomeStore } from '../../core/block/opened-store.ts'

/** A store that holds partitions of actors, and its credentials. */
export interface HomePlace extends ClientSecurity {
  /** The store's URL, as for `open`. */
  readonly url: string
}

/** The URL of each home by name, or a function that looks one up when it is needed or has stopped working. */
export type HomePlaces =
  | Readonly<Record<string, string | HomePlace | undefined>>
  | ((name: string) => string | HomePlace | undefined | Promise<string | HomePlace | undefined>)

interface Settings extends EngineOptions {
  readonly homes?: HomePlaces | undefined
  /** The URL of the main store. */
  readonly url?: string | undefined
}

interface Connection {
  readonly login: string
  readonly engine: Promise<Engine>
  retiring?: Timer
}

const retireEveryMs = 10_000

/**
 * Opens the homes (named stores) of actors, once each. URLs come only from this process's settings, so that stored
 * data cannot redirect its credentials.
 */
export class HomeStores {
  readonly #settings: Settings
  readonly #adapters: () => EngineAdapters
  readonly #stores = new Map<string, Connection>()
  #isClosed = false

  constructor(settings: Settings, adapters: () => EngineAdapters) {
    this.#settings = settings
    this.#adapters = adapters
  }

  /** Looks the name up each time, so that a wrong URL can be corrected without a restart. */
  async open(name: string): Promise<Store> {
    const place = await this.#placeOf(checkedHomeName(name))
    const key = `${name} ${place.url}`
    const known = this.#stores.get(key)
    // A function may give a new token each time, so a connection keeps its login while that works.
    if (known !== undefined && known.login !== JSON.stringify(place)) await this.#closeIfDead(key, known)
    if (this.#isClosed) throw refusal('closed', 'the store has been closed')
    return (await (this.#stores.get(key) ?? this.#add(name, key, place)).engine).store
  }

  #add(name: string, key: string, place: HomePlace): Connection {
    const former = [...this.#stores].filter(([each]) => each.startsWith(`${name} `))
    const connection = { login: JSON.stringify(place), engine: detached(() => this.#connect(place)) }
    this.#stores.set(key, connection)
    const opened = ({ store, world }: Engine): void => {
      Object.assign(store, { homeLogger: world.logger } satisfies Partial<HomeStore>)
      // The new URL may be a mistake, so the former ones serve until they fail.
      for (const [itsKey, each] of this.#isClosed ? [] : former)
        each.retiring ??= every(world.timers, retireEveryMs, () => this.#closeIfDead(itsKey, each))
    }
    connection.engine.then(opened, () => this.#stores.delete(key))
    return connection
  }

  async #closeIfDead(key: string, connection: Connection): Promise<void> {
    const probe = connection.engine.then(({ store }) => store.range({ key: '/althing/' }))
    const isAlive = await probe.then(
      () => true,
      (error: unknown) => isAlthingError(error, 'permission-denied'),
    )
    if (isAlive) return
    if (this.#stores.get(key) === connection) this.#stores.delete(key)
    await disconnect(connection)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#stores.values()].map(disconnect))
  }

  /** Finds a home's URL and login. A home on the main store's cluster inherits its login, unless it has its own. */
  async #placeOf(name: string): Promise<HomePlace> {
    const { homes = {}, url: mainUrl = '', token, user, password, secret, tls } = this.#settings
    const given =
      (typeof homes === 'function' ? await homes(name) : new Map(Object.entries(homes)).get(name)) ??
      urlInEnvironment(name)
    if (given === undefined)
      throw refusal(
        'not-found',
        `this process has no URL for the home '${name}'; add ${name}=URL to ALTHING_HOMES or to the file in ALTHING_HOMES_FILE, or pass 'homes' to open()`,
        { home: name },
      )
    const place = checkedPlace(name, given)
    const { url } = place
    if (url === 'memory:' && mainUrl !== url)
      throw invalidArgument(
        `homes.${name}`,
        url,
        "a store that outlives this process, unless the main store is 'memory:' too",
      )
    const isSameCluster = nodesOf(url).some((node) => nodesOf(mainUrl).includes(node))
    return isSameCluster && typeof given === 'string' ? { url, token, user, password, secret, tls } : place
  }

  async #connect({ url, ...login }: HomePlace): Promise<Engine> {
    const { world, timeout, logger } = this.#settings
    const hasOwnWorld =
      world?.isSimulated !== true && (url.startsWith('file:') || (login.secret ?? login.tls) !== undefined)
    const options = { ...login, world: hasOwnWorld ? undefined : world, timeout, logger }
    return await engineKindOf(url).open(url, options, this.#adapters())
  }
}

async function disconnect({ engine, retiring }: Connection): Promise<void> {
  retiring?.cancel()
  await engine.then(({ store }) => store.close()).catch(() => {})
}

function nodesOf(url: string): readonly string[] {
  return url.startsWith('althing:') ? parseClusterUrl(url).endpoints : []
}

/** Checks the `homes` option. Throws `invalid-argument`. */
export function checkHomes(homes: HomePlaces | undefined): void {
  if (homes === undefined || typeof homes === 'function') return
  if (typeof homes !== 'object' || homes === null || Array.isArray(homes))
    throw invalidArgument(
      'homes',
      Array.isArray(homes) ? 'a list' : typeof homes,
      'an object of URLs by name, or a function',
    )
  for (const [name, given] of Object.entries(homes)) {
    if (checkedHomeName(name) === mainHome)
      throw invalidArgument('home', name, "another name: 'main' is the store that you pass to open()")
    if (given !== undefined) checkedPlace(name, given)
  }
}

function checkedPlace(name: string, given: string | HomePlace): HomePlace {
  const place = typeof given === 'object' && given !== null ? given : { url: given }
  if (typeof place.url !== 'string')
    throw invalidArgument(`homes.${name}`, typeof place.url, "a URL, or an object with a 'url'")
  assertKnownOptions(place, ['url', 'token', 'user', 'password', 'secret', 'tls'])
  engineKindOf(place.url)
  return place
}

/** The file is read each time, so a running process finds a home that has been added to it. */
export function urlInEnvironment(name: string): string | undefined {
  const urlIn = (text = ''): string | undefined =>
    text
      .replaceAll(/^[ \t]*#.*/gm, '')
      .split(/\s+/)
      .find((entry) => entry.startsWith(`${name}=`))
      ?.slice(name.length + 1)
  const file = process.env['ALTHING_HOMES_FILE'] || undefined
  return urlIn(process.env['ALTHING_HOMES']) ?? (file === undefined ? undefined : urlIn(readPlainFile(file)))
}
