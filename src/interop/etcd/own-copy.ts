import type { ReadOptions } from '../../core/contracts/store.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'
import type { EtcdCall } from './etcd-call.ts'

const leaderWaitMs = 1_000

/** Waits until this node's copy of the store has all that was acknowledged before. It checks nobody's rights. Rejects with `unavailable`. */
export async function caughtUpCopy(endpointHost: EndpointHost): Promise<StoreModel> {
  await endpointHost.caughtUp()
  return endpointHost.node.host.model
}

/**
 * A member of etcd has applied a write before it answers, so its serializable reads see it. This node's copy may lag behind the leader's answer: then the leader is
 * asked, and the copy's word stands only if that fails.
 */
export async function readSerializable<Reply extends { readonly revision: number }>(
  call: EtcdCall,
  read: (options: ReadOptions) => Promise<Reply>,
): Promise<Reply> {
  const told = call.endpoint.toldRevision
  const own = await read({ ...call.options, consistency: 'serializable' })
  return own.revision >= told ? own : await read({ timeoutMs: leaderWaitMs }).catch(() => own)
}
