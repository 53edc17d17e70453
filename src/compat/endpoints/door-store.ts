import type { ClusterNode } from '../../cluster/node/cluster-node.ts'
import type { CallOptions, Store, TxnReply, TxnRequest } from '../../core/contracts/store.ts'
import { type Numbering, widePeerVersion } from '../../core/model/wide-txn.ts'

/** A client of the own cluster, which also takes wide transactions. */
export interface DoorStore extends Store {
  wideTxn(request: TxnRequest, numberings?: readonly Numbering[], options?: CallOptions): Promise<TxnReply>
}

/** False during an upgrade from a release without wide transactions. The leader has the last word. */
export function takesWideTxns(node: ClusterNode): boolean {
  try {
    node.assertAllSpeak(widePeerVersion)
    return true
  } catch {
    return false
  }
}
