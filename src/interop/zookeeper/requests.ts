// Runs one ZooKeeper request. A read is answered synchronously, together with setting its watch, so no change can
// come between the two. Writes and syncs go to the cluster, and reject if that cannot decide.
import { isPath } from '../../blocks/tree/tree-path.ts'
import type { Caller } from './caller.ts'
import type { EndpointParts } from './endpoint-parts.ts'
import {
  addWatchModes,
  errorNumbers,
  type Request,
  type RequestOf,
  type Step,
  type StepResult,
  watcherTypes,
} from './records.ts'
import { restoreWatches, type ReconnectedClient } from './restore-watches.ts'
import type { Session } from './session.ts'
import { anyWatchKind, watchKinds } from './watch-table.ts'
import type { ReadName, WriteRequest, ZnodeAnswer } from './znodes-types.ts'

export interface Answer extends ZnodeAnswer<unknown> {
  /** Default: the revision of the node's replica. */
  readonly zxid?: number
  /** True if the connection ends after this answer. */
  readonly isLast?: boolean
}

export interface Client extends ReconnectedClient {
  readonly caller: Caller
  readonly session: Session
}

const maxMultiReadBytes = 16 * 1024 * 1024
const done: Answer = { error: errorNumbers.ok, body: {} }
/** Maps the protocol's watcher types, and below its `addWatch` modes, to the bits of our watch table. */
const kindsByType: Readonly<Record<number, number>> = {
  [watcherTypes.children]: watchKinds.child,
  [watcherTypes.data]: watchKinds.data,
  [watcherTypes.any]: anyWatchKind,
  [watcherTypes.persistent]: watchKinds.persistent,
  [watcherTypes.recursive]: watchKinds.recursive,
}
const kindsByMode: Readonly<Record<number, number>> = {
  [addWatchModes.persistent]: watchKinds.persistent,
  [addWatchModes.recursive]: watchKinds.recursive,
}

export function runRequest(parts: EndpointParts, client: Client, request: Request): Answer | Promise<Answer> {
  const { znodes } = parts
  const { caller, session } = client
  switch (request.op) {
    case 'ping':
      return done
    case 'exists':
    case 'getData':
    case 'getChildren':
    case 'getChildren2':
      return read(parts, client, request.op, request.body)
    case 'getACL':
    case 'getAllChildrenNumber':
      return znodes.read(caller, request.op, request.body.path)
    case 'multiRead':
      return multiRead(parts, caller, request.body)
    case 'getEphemerals':
      return { error: errorNumbers.ok, body: { paths: znodes.ephemerals(caller, request.body.prefix) } }
    case 'addWatch':
      return addWatch(parts, client, request.body)
    case 'checkWatches':
    case 'removeWatches':
      return findWatches(parts, client, request)
    case 'setWatches':
    case 'setWatches2':
      return setWatches(parts, client, request.body)
    case 'auth':
      return caller
        .addAuth(request.body)
        .then((isAccepted) => (isAccepted ? done : { error: errorNumbers.authFailed, isLast: true }))
    case 'whoAmI':
      return whoAmI(caller)
    case 'closeSession':
      return parts.sessions.end(session).then(() => ({ ...done, isLast: true }))
    case 'sasl':
      return { error: errorNumbers.authFailed, isLast: true }
    case 'reconfig':
      // Not `reconfigDisabled`: kazoo 2.8 does not know that number, and its call would never return.
      return { error: errorNumbers.unimplemented }
    default:
      return askCluster(parts, client, request)
  }
}

/** Returns the error answer if the client may not write or sync. */
export function objectionTo({ caller, session }: Client): Answer | undefined {
  if (session.isReadOnly) return { error: errorNumbers.notReadOnly }
  return caller.rights === undefined ? { error: errorNumbers.noAuth } : undefined
}

function askCluster(
  { znodes }: EndpointParts,
  client: Client,
  request: WriteRequest | Extract<Request, { op: 'sync' }>,
): Answer | Promise<Answer> {
  const objection = objectionTo(client)
  if (objection !== undefined) return objection
  if (request.op !== 'sync') return znodes.write(client.caller, request)
  return znodes.sync().then(() => ({ error: errorNumbers.ok, body: request.body }))
}

function read(parts: EndpointParts, client: Client, op: ReadName, body: RequestOf<'getData'>): Answer {
  const { path, watch } = body
  const answer = parts.znodes.read(client.caller, op, path)
  if (!watch) return answer
  const mayBeCreated = op === 'exists' && answer.error === errorNumbers.noNode && isPath(path)
  if (answer.error !== errorNumbers.ok && !mayBeCreated) return answer
  const kind = op === 'exists' || op === 'getData' ? watchKinds.data : watchKinds.child
  return parts.watches.add(client, path, kind) ? answer : { error: errorNumbers.quotaExceeded }
}

/** A small request can name a large znode many times, so the answer has a size limit. */
function multiRead({ znodes }: EndpointParts, caller: Caller, steps: readonly Step[]): Answer {
  const results: StepResult[] = []
  let bytes = 0
  for (const step of steps) {
    const { error, body: [result] = [] } = znodes.multiRead(caller, [step])
    if (result === undefined) return { error }
    if (result.op === 'getData') bytes += result.body.data?.length ?? 0
    if (result.op === 'getChildren') for (const name of result.body.children) bytes += 4 + name.length
    if (bytes > maxMultiReadBytes) return { error: errorNumbers.badArguments }
    results.push(result)
  }
  return { error: errorNumbers.ok, body: results }
}

function addWatch({ watches }: EndpointParts, client: Client, { path, mode }: RequestOf<'addWatch'>): Answer {
  const kind = kindsByMode[mode]
  if (kind === undefined || !isPath(path)) return { error: errorNumbers.badArguments }
  if (!client.mayWatch(path)) return { error: errorNumbers.noAuth }
  if (!watches.add(client, path, kind)) return { error: errorNumbers.quotaExceeded }
  return { error: errorNumbers.ok, body: { error: errorNumbers.ok } }
}

async function setWatches(parts: EndpointParts, client: Client, watches: RequestOf<'setWatches'>) {
  if (client.caller.rights === undefined) return { error: errorNumbers.noAuth }
  await restoreWatches(parts, client, watches)
  // A client with many watches sends several such requests. The zxid must not pass events that later ones will replay.
  return { ...done, zxid: watches.relativeZxid }
}

function findWatches(
  { watches }: EndpointParts,
  client: Client,
  { op, body }: Extract<Request, { op: 'checkWatches' | 'removeWatches' }>,
): Answer {
  const kinds = kindsByType[body.type]
  if (kinds === undefined) return { error: errorNumbers.badArguments }
  if (!(watches.kindsOf(client, body.path) & kinds)) return { error: errorNumbers.noWatcher }
  if (op === 'removeWatches') watches.remove(client, body.path, kinds)
  return done
}

function whoAmI(caller: Caller): Answer {
  const identities = caller.identities.map(({ scheme, id }) => ({
    scheme,
    user: scheme === 'digest' ? id.slice(0, id.indexOf(':')) : id,
  }))
  return { error: errorNumbers.ok, body: { identities } }
}
