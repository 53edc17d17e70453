import type { BlockAdmin } from '../../../src/core/contracts/block-admin.ts'
import { eventually, patienceMs, pause } from './eventually.ts'

/** Resolves when every block has three copies again, on nodes that answer. */
export async function wholeAgain(admin: BlockAdmin): Promise<void> {
  const isWhole = async (): Promise<boolean> => {
    await pause(200)
    const { storedBytes, bytes, degraded, pending } = await admin.status({ timeoutMs: patienceMs })
    return storedBytes === 3 * bytes && degraded + pending === 0
  }
  await eventually('every block has three copies', isWhole, 4 * patienceMs)
}
