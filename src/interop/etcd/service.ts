import { anonymous } from '../../cluster/access/principal.ts'
import { errorText } from '../../core/base/error-text.ts'
import { pause, pollUntil } from '../../core/contracts/waiting.ts'
import type { ServedMethod } from '../../engines/etcd/messages.ts'
import { EtcdCall, type EtcdEndpoint } from './etcd-call.ts'
import { etcdError } from './etcd-status.ts'
import type { GrpcCall } from './grpc/grpc-call.ts'
import { GrpcError } from './grpc/grpc-error.ts'
import type { GrpcRoute } from './grpc/grpc-server.ts'

/*
 * The kit for etcd's gRPC services. A service is a list of handlers:
 *
 *     export const kvService = [unary(methods.put, async (request, call) => ({ header: call.header(revision) })), ...]
 *
 * A handler refuses by throwing: a `GrpcError` goes out as it is, and an `AlthingError` as etcd's nearest refusal.
 */
export interface Handler extends HandlerOptions {
  readonly path: string
  run(call: EtcdCall): Promise<Uint8Array | undefined>
}

export interface HandlerOptions {
  /** True if callers need not identify themselves. The call's principal is then anonymous. */
  readonly isPublic?: boolean
  /** True if a call may wait for ever, so that a stopping node ends it at once. Default: true for streams. */
  readonly isEndless?: boolean
}

/** Resolves when the client has room for more. */
export type Send<Response> = (response: Response) => Promise<void> | undefined

/** A stream that needs a leader ends after this many checks in a row find none. An election must not end it. */
const maxLeaderlessChecks = 3
const leaderCheckMs = 1_000
const tooManyRequests = etcdError('tooManyRequests')
const tooLate = new GrpcError('deadlineExceeded', 'context deadline exceeded')

export function unary<Request, Response>(
  method: ServedMethod<Request, Response>,
  handle: (request: Request, call: EtcdCall) => NoInfer<Response> | Promise<NoInfer<Response>>,
  options: HandlerOptions = {},
): Handler {
  return {
    ...options,
    path: method.path,
    run: async (call) =>
      method.encodeResponse(await handle(decode(method, await call.grpc.receive(), call), call)),
  }
}

/** Like {@link unary}, behind admission control. `isFinishing` marks calls that end work, and so are let in first. */
export function admitted<Request, Response>(
  method: ServedMethod<Request, Response>,
  handle: (request: Request, call: EtcdCall) => Promise<NoInfer<Response>>,
  { isFinishing = false } = {},
): Handler {
  const run = async (call: EtcdCall): Promise<Uint8Array> => {
    const { grpc, endpoint } = call
    const bytes = await grpc.receive()
    const pass =
      endpoint.gate.tryEnter() ??
      (await endpoint.gate.wait({
        caller: grpc.origin,
        deadlineMs: endpoint.endpointHost.world.clock.monotonicMs() + (grpc.remainingMs ?? Infinity),
        isFinishing,
        onGone: (cancel) => {
          grpc.onEnd = cancel
        },
      }))
    // An admitted request gets a number to leave with, and any other an error.
    if (typeof pass !== 'number') throw pass.code === 'overloaded' ? tooManyRequests : tooLate
    try {
      return method.encodeResponse(await handle(decode(method, bytes, call), call))
    } finally {
      endpoint.gate.leave(pass)
    }
  }
  return { path: method.path, run }
}

/** A handler with a stream of responses. The next one is produced when the client has room for it. */
export function serverStream<Request, Response>(
  method: ServedMethod<Request, Response>,
  handle: (request: Request, call: EtcdCall) => AsyncIterable<NoInfer<Response>>,
  options: HandlerOptions = {},
): Handler {
  const run = async (call: EtcdCall): Promise<undefined> => {
    const request = decode(method, await call.grpc.receive(), call)
    call.grpc.begin()
    for await (const response of handle(request, call)) {
      await call.grpc.send(method.encodeResponse(response))
      if (call.grpc.isEnded) break
    }
  }
  return { isEndless: true, ...options, path: method.path, run }
}

/** A handler with streams in both directions. The call ends when `handle` does. */
export function twoWayStream<Request, Response>(
  method: ServedMethod<Request, Response>,
  handle: (requests: AsyncIterable<Request>, send: Send<Response>, call: EtcdCall) => Promise<void>,
): Handler {
  const run = async (call: EtcdCall): Promise<undefined> => {
    const send: Send<Response> = (response) => call.grpc.send(method.encodeResponse(response))
    await handle(requestsOf(method, call), send, call)
  }
  return { isEndless: true, path: method.path, run }
}

/** Wraps a handler in the steps that all calls share: the check for a leader, and identifying the caller. */
export function routeOf(
  endpoint: EtcdEndpoint,
  { path, run, isPublic = false, isEndless = false }: Handler,
): GrpcRoute {
  const serve = async (grpc: GrpcCall): Promise<Uint8Array | undefined> => {
    if (grpc.metadata('hasleader') === 'true') {
      if (!hasLeader(endpoint) && !(await leaderComes(endpoint, grpc))) throw etcdError('noLeader')
      if (isEndless) void endWithoutLeader(endpoint, grpc)
    }
    const token = grpc.metadata('token') ?? grpc.metadata('authorization')
    const principal = isPublic ? anonymous : endpoint.identify(token, grpc.origin)
    const call = new EtcdCall(endpoint, grpc, principal instanceof Promise ? await principal : principal)
    try {
      return await run(call)
    } finally {
      call.release()
    }
  }
  return { path, isEndless, serve }
}

export function hasLeader({ endpointHost }: EtcdEndpoint): boolean {
  return endpointHost.node.host.group.leader !== 0
}

/** Waits for a leader. Clients of a dead one arrive during the election, and Go's would drop its watches if refused. */
function leaderComes(endpoint: EtcdEndpoint, { signal }: GrpcCall): Promise<boolean> {
  const timeoutMs = maxLeaderlessChecks * leaderCheckMs
  return pollUntil(endpoint.endpointHost.world, () => hasLeader(endpoint), { everyMs: 20, timeoutMs, signal })
}

async function endWithoutLeader(endpoint: EtcdEndpoint, grpc: GrpcCall): Promise<void> {
  for (let leaderlessChecks = 0; leaderlessChecks < maxLeaderlessChecks;) {
    await pause(endpoint.endpointHost.world, leaderCheckMs, grpc.signal)
    if (grpc.isEnded) return
    leaderlessChecks = hasLeader(endpoint) ? 0 : leaderlessChecks + 1
  }
  grpc.fail(etcdError('noLeader'))
}

async function* requestsOf<Request>(
  method: ServedMethod<Request, never>,
  call: EtcdCall,
): AsyncGenerator<Request> {
  const { grpc } = call
  for (let bytes = await grpc.receive(); bytes !== undefined; bytes = await grpc.receive())
    yield decode(method, bytes, call)
}

function decode<Request>(
  method: ServedMethod<Request, never>,
  bytes: Uint8Array | undefined,
  call: EtcdCall,
): Request {
  if (bytes === undefined) throw new GrpcError('internal', 'grpc: the call has no request')
  call.requestBytes = bytes.byteLength
  call.endpoint.endpointHost.count(call.principal, call.grpc.origin, bytes.byteLength)
  try {
    return method.decodeRequest(bytes)
  } catch (error) {
    throw new GrpcError('internal', `grpc: error unmarshalling request: ${errorText(error)}`)
  }
}
