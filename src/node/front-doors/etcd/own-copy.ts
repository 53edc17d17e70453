import type { StoreModel } from '../../../models/store/store-model.ts'
import type { Doorway } from '../doorway.ts'

/** Waits until this node's copy of the store has all that was acknowledged before. It checks nobody's rights. Rejects with `unavailable`. */
export function caughtUpCopy({ node }: Doorway): Promise<StoreModel> {
  const { group, model } = node.host
  return new Promise((resolve, reject) =>
    group.readBarrier((error) => (error === undefined ? resolve(model) : reject(error))),
  )
}
