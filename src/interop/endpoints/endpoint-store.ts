import type { CallOptions, Store, TxnReply, TxnRequest } from '../../core/contracts/store.ts'
import type { Numbering } from '../../core/model/wide-txn.ts'

/** The store behind an endpoint: a client of the node's own cluster, which also takes oversized transactions. */
export interface EndpointStore extends Store {
  wideTxn(request: TxnRequest, numberings?: readonly Numbering[], options?: CallOptions): Promise<TxnReply>
}
