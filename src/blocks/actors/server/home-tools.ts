// Lets backup and `doctor` reach the homes of actors: the further stores over which an actor type is spread.
import { counted } from '../../../core/base/counted.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { asAlthingError } from '../../../core/contracts/errors.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { type Finding, ok, problem, warning } from '../../../server/diagnosis/finding.ts'
import type { Home, HomesPlugin } from '../../../server/homes-plugin.ts'
import { withLayout } from '../actor-listing.ts'
import { readLayouts } from '../actor-overview.ts'
import { HomeStores, urlInEnvironment } from '../../../engines/open/home-stores.ts'
import { compareFences } from '../homes/adopt-homes.ts'
import { whilePaused } from '../homes/backup-pause.ts'
import { type IdentityRecord, mainHome } from '../homes/home-map.ts'
import type { HomeAccess, Locator } from '../homes/locator.ts'

export const plugin: HomesPlugin = {
  list,
  urlOf: urlInEnvironment,
  connect: (world, adapters) => new HomeStores({ world }, adapters),
  findings,
  whilePaused,
}

const titleOf = (home: string, type: string): string => `the home '${home}' of the actor type '${type}'`

async function list(main: Store): Promise<Home[]> {
  return [...(await readLayouts(main))].flatMap(([type, { keys, homes }]) =>
    [...new Set(homes?.of)]
      .filter((name) => name !== mainHome)
      .map((name) => ({
        name,
        title: titleOf(name, type),
        isIn: async (store: Store) => {
          const [kv] = (await store.range({ key: keys.identity })).kvs
          const identity = kv && objectFromBytes<IdentityRecord>(kv.value)
          return identity?.name === name && identity.id === homes?.id
        },
      })),
  )
}

async function findings(access: HomeAccess): Promise<Finding[]> {
  const found: Finding[] = []
  for (const [type, { homes, keys }] of await readLayouts(access.store)) {
    if (homes === undefined) continue
    if (homes.move !== undefined && (await access.store.range({ key: keys.mover })).count === 0)
      found.push(
        warning(
          'store',
          `a move of the actor type '${type}' from '${homes.move.from}' to '${homes.move.to}' was interrupted`,
          'make sure that both homes are up, and repeat the add-home or drain-home command',
          { subject: type },
        ),
      )
    const ofHomes = await withLayout(access, type, {}, (layout, locator) =>
      Promise.all([...new Set(layout.homes?.of)].map((home) => examine(locator, type, home))),
    )
    found.push(...ofHomes)
  }
  return found
}

/** Compares the partitions that a home serves with those that the directory assigns to it. */
async function examine(locator: Locator, type: string, home: string): Promise<Finding> {
  const title = titleOf(home, type)
  const about = { subject: `${type}/${home}` }
  try {
    const { served, wrong } = await compareFences(locator, await locator.open(home), home)
    if (wrong.length === 0) return ok('store', `${title} serves ${counted(served, 'partition')}`, about)
    const message = `${title} disagrees with the main store about ${counted(wrong.length, 'partition')}`
    return problem('store', message, 'restore the main store and all homes from the same backup', about)
  } catch (error) {
    const { code, message, details } = asAlthingError(error)
    const lacksUrl = code === 'not-found' && details?.['home'] === home
    if (lacksUrl || code === 'permission-denied')
      return warning('store', `${title} was not checked`, message, about)
    const advice = 'check its server and its URL; calls to its actors wait while it is down'
    return problem('store', `${title} cannot be used: ${message}`, advice, about)
  }
}
