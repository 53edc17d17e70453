import type { StoreModel } from '../../../models/store/store-model.ts'
import type { Doorway } from '../doorway.ts'

/** Waits until this node's copy of the store has all that was acknowledged before. It checks nobody's rights. Rejects with `unavailable`. */
export async function caughtUpCopy(doorway: Doorway): Promise<StoreModel> {
  await doorway.caughtUp()
  return doorway.node.host.model
}
