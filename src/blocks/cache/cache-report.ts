import { objectFromBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { CacheStatistics } from './cache-types.ts'

/** What one process says of the caches that it has open. */
export interface CacheReport {
  readonly program: string
  readonly caches: readonly ({ readonly name: string } & CacheStatistics)[]
}

const keyCharsShown = 256

/** `undefined` for an entry of another form. */
export function reportIn(kv: KeyValue): CacheReport | undefined {
  const report = objectFromBytes<CacheReport>(kv.value)
  return Array.isArray(report?.caches) ? (report as CacheReport) : undefined
}

/** Keys may be long. */
export function shortened({ program, caches }: CacheReport): CacheReport {
  const short = caches.map(({ hotKeys, ...rest }) => ({
    ...rest,
    hotKeys: hotKeys.map(({ key, perSecond }) => ({ key: key.slice(0, keyCharsShown), perSecond })),
  }))
  return { program, caches: short }
}
