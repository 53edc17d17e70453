import type { ReadOptions } from '../../core/contracts/store.ts'
import type { StoreModel } from '../../core/model/store-model.ts'
import type { EndpointHost } from '../endpoints/endpoint-host.ts'
import type { EtcdCall } from './etcd-call.ts'

const leaderWaitMs = 1_000

/** Waits until this node's replica has every acknowledged write. Checks no permission. Rejects with `unavailable`. */
export async function caughtUpCopy(endpointHost: EndpointHost): Promise<StoreModel> {
  await endpointHost.caughtUp()
  return endpointHost.node.host.model
}

// Runs a serializable read. An etcd member applies a write before it answers, so its serializable reads see it. This
// node's replica may lag behind the leader's answer. Then the leader is asked, and the local result is used only if
// that fails.
export async function readSerializable<Reply extends { readonly revision: number }>(
  call: EtcdCall,
  read: (options: ReadOptions) => Promise<Reply>,
): Promise<Reply> {
  const newestReported = call.endpoint.toldRevision
  const local = await read({ ...call.options, consistency: 'serializable' })
  return local.revision >= newestReported ? local : await read({ timeoutMs: leaderWaitMs }).catch(() => local)
}
