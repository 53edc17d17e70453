import type { BlockData } from '../../core/contracts/block-data.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'

/** The keys that sessions own, for backup, migration and `doctor`. */
export const sessionInventory: BlockData = {
  plain: {
    prefix: 'live/',
    storePrefix: '/althing/sessions/',
    untilMs: (value) => objectFromBytes<{ untilMs: number }>(value)?.untilMs ?? 0,
  },
  toFree: 'end sessions, or wait until they expire',
  workers: [{ kind: 'sessions', prefix: '/althing/sessions/owners/*/' }],
  keys: [
    { prefix: '/althing/sessions/', lifetime: 'expiring' },
    { prefix: '/althing/sessions/owners/', lifetime: 'process' },
    { prefix: '/althing/sessions/requests/', lifetime: 'process' },
  ],
}
