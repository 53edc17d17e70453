import type { CallOptions, Store, TxnReply, TxnRequest } from '../../core/contracts/store.ts'
import type { Numbering } from '../../core/model/wide-txn.ts'

/** A client of the own cluster, which also takes wide transactions. */
export interface EndpointStore extends Store {
  wideTxn(request: TxnRequest, numberings?: readonly Numbering[], options?: CallOptions): Promise<TxnReply>
}
