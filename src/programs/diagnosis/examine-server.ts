import { asAlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import { declared } from '../../blocks/declared.ts'
import type { ServerModule } from '../../blocks/late-parts.ts'
import { engineKindOf } from '../../engines/open/open-engine.ts'
import { ownClientUrls } from '../../engines/open/own-client.ts'
import { type CheckServer, noStoreYet } from '../../engines/server-checks.ts'
import { inMemoryOnly } from './examine-store.ts'
import { type Finding, problem, unchecked } from '../../server/diagnosis/finding.ts'

type ByScheme = Readonly<Record<string, (() => ServerModule) | undefined>>

/** The server checks of each engine, by its first URL scheme. Each exports a `CheckServer`. */
const storeChecks: ByScheme = {
  etcd: () => import('../../engines/etcd/etcd-checks.ts'),
  nats: () => import('../../engines/nats/nats-checks.ts'),
  postgresql: () => import('../../engines/postgres/postgres-checks.ts'),
  redis: () => import('../../engines/redis/redis-checks.ts'),
}

/**
 * Checks a server's settings for `althing doctor`, and then its store, unless it is a block's server such as Kafka or
 * S3. With `isOpen: false`, a store that does not exist yet is not opened, since that would create it.
 */
export async function examineServer(
  url: string,
  world: World,
  examineStore: () => Promise<Finding[]>,
  { isThorough = false, isOpen = true } = {},
): Promise<Finding[]> {
  // A store on the application's own client has only a placeholder URL.
  if (Object.values(ownClientUrls).includes(url)) {
    const settings = unchecked("the server's settings", "the store uses the application's own pool or client")
    return [{ ...settings, advice: "run `althing doctor` with the server's URL" }, ...(await examineStore())]
  }
  const [, blockCheck] =
    Object.entries(declared('serverChecks')).find(([name]) => url.startsWith(`${name}:`)) ?? []
  const load = blockCheck ?? storeChecks[engineKindOf(url).schemes[0]]
  const check = (await load?.())?.plugin as CheckServer | undefined
  const checks = ((await check?.(url, world, isThorough)) ?? []).map((each) => ({ isCause: false, ...each }))
  const findings = checks.map(({ isCause: _isCause, ...each }): Finding => ({ check: 'store', ...each }))
  // If a setting is the cause of lost writes, its finding replaces the store's general warning.
  const isExplained = checks.some(({ isCause }) => isCause)
  if (blockCheck !== undefined || (!isOpen && lacksStore(findings))) return findings
  try {
    return [...findings, ...(await examineStore()).filter((each) => !(isExplained && each === inMemoryOnly))]
  } catch (error) {
    if (!findings.some(({ severity }) => severity === 'problem')) throw error
    const message = `the store cannot be opened: ${asAlthingError(error).message}`
    return [...findings, problem('store', message, 'fix the problems above')]
  }
}

export function lacksStore(findings: readonly Finding[]): boolean {
  return findings.some(({ message }) => message === noStoreYet.message)
}
