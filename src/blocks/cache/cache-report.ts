import { objectFromBytes } from '../../core/base/json-bytes.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import type { CacheStatistics } from './cache-types.ts'

/** The statistics that one process publishes in the store about its open caches. */
export interface CacheReport {
  readonly program: string
  readonly caches: readonly ({ readonly name: string } & CacheStatistics)[]
}

const keyCharsShown = 256

/** Returns `undefined` for a malformed report. */
export function reportIn(kv: KeyValue): CacheReport | undefined {
  const report = objectFromBytes<CacheReport>(kv.value)
  return Array.isArray(report?.caches) ? (report as CacheReport) : undefined
}

/** Truncates the hot keys, which may be long. */
export function shortened({ program, caches }: CacheReport): CacheReport {
  const short = caches.map(({ hotKeys, ...rest }) => ({
    ...rest,
    hotKeys: hotKeys.map(({ key, perSecond }) => ({ key: key.slice(0, keyCharsShown), perSecond })),
  }))
  return { program, caches: short }
}
