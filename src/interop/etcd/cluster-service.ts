// etcd's Cluster service, which lists and changes the members. Its members are the nodes of the Althing cluster.
import type { Sent } from '../../core/contracts/protobuf.ts'
import type { Plain } from '../../cluster/operating/operator-calls.ts'
import { clusterMethods as methods, type member } from './admin-messages.ts'
import type { EtcdCall } from './etcd-call.ts'
import { etcdError } from './etcd-status.ts'
import { GrpcError } from './grpc/grpc-error.ts'
import { Operator } from './operator.ts'
import { type Handler, unary } from './service.ts'

/** How long to wait for a membership change. This is less than etcdctl waits for an answer. */
const waitMs = 4_000
/** Captures the `host:port` of a URL that has nothing else but a scheme. */
const peerUrlPattern = /^[a-z]+:\/\/([^/@]+:\d+)$/

export const clusterService: readonly Handler[] = [
  unary(methods.list, async ({ linearizable }, call) => {
    if (linearizable) await call.node.access.caughtUp()
    return memberList(call)
  }),
  unary(methods.add, () => {
    throw new GrpcError('unimplemented', 'althing: a node joins with an invitation: use `althing member add`')
  }),
  unary(methods.remove, async ({ id }, call) => {
    const operator = await operatorFor(call, 'member.remove', id)
    const answer = await operator.operate('member.remove', { id, waitMs }, { 'not-found': 'memberNotFound' })
    assertDone(answer, 'isRemoved')
    return await freshMemberList(call)
  }),
  unary(methods.promote, async ({ id }, call) => {
    const operator = await operatorFor(call, 'member.promote', id)
    if (isVoter(call, id)) throw etcdError('memberNotLearner')
    const answer = await operator.operate('member.promote', { id, waitMs }, { 'not-found': 'memberNotFound' })
    assertDone(answer, 'isVoter')
    return await freshMemberList(call)
  }),
  unary(methods.update, async ({ id, peerUrls }, call) => {
    const operator = await operatorFor(call, 'member.updateAddress', id)
    const address = peerUrls.length === 1 ? peerUrlPattern.exec(peerUrls[0] ?? '')?.[1] : undefined
    if (address === undefined) throw etcdError('memberBadUrls')
    const refusals = { 'not-found': 'memberNotFound', 'invalid-argument': 'memberBadUrls' } as const
    assertDone(await operator.operate('member.updateAddress', { id, address, waitMs }, refusals), 'isDone')
    return await freshMemberList(call)
  }),
]

export function isVoter(call: EtcdCall, id: number): boolean {
  return call.node.host.group.configuration.voters.includes(id)
}

async function operatorFor(call: EtcdCall, what: string, id: number): Promise<Operator> {
  const operator = await Operator.admit(call, what)
  if (!call.node.members.some((each) => each.id === id)) throw etcdError('memberNotFound')
  return operator
}

/** Reports an unfinished change as a timeout, which tells the client that the change may still complete. */
function assertDone(answer: Plain, field: string): void {
  if ((answer as Readonly<Record<string, Plain>>)[field] !== true) throw etcdError('timeout')
}

/** Lists the members after a change. A node that has removed itself cannot catch up, and answers with what it has. */
async function freshMemberList(call: EtcdCall) {
  await call.node.access.caughtUp().catch(() => {})
  return memberList(call)
}

function memberList(call: EtcdCall) {
  const { endpointHost } = call.endpoint
  const members = endpointHost.node.members.map(({ id, address }): Sent<typeof member> => {
    const endpoint = endpointHost.advertised('etcd', id)
    const clientUrls =
      endpoint === undefined ? [] : [`${endpoint.hasTls ? 'https' : 'http'}://${endpoint.address}`]
    const peerUrls = [`althing://${address}`]
    return { id, name: `node-${id}`, peerUrls, clientUrls, isLearner: !isVoter(call, id) }
  })
  return { header: call.header(), members }
}
