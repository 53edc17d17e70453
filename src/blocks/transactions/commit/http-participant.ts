// Both ends of a participant that is called over HTTP. Each call is one POST of `{ call, branch, payload }`. A 2xx
// status means yes, 409 is a final no, and any other status may be retried.
import { z } from 'zod'
import { errorText } from '../../../core/base/error-text.ts'
import { readStart } from '../../../core/base/read-start.ts'
import { httpUrlArgument } from '../../../core/contracts/address.ts'
import { AlthingError } from '../../../core/contracts/errors.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import type { World } from '../../../core/contracts/world.ts'
import { checkedDocument } from '../../../core/block/checked-document.ts'
import { currentTraceparent } from '../../../core/messages/message.ts'
import { reject, retryHintOf } from '../../queues/job-errors.ts'
import { branchCalls, type BranchState, branchStates } from '../../../protocols/commit/branch-rules.ts'
import { failureText } from '../../../core/base/failure-text.ts'
import type { Branch, Participant } from './participant.ts'

export type Fetch = (url: string, init: RequestInit) => Promise<Response>

export interface ParticipantReply {
  readonly status: 200 | 400 | 409 | 503
  readonly body: { readonly state?: BranchState; readonly error?: string }
}

const request = z.object({
  call: z.enum([...branchCalls, 'state']),
  branch: z.object({
    id: z.string().regex(/^[\w.-]{1,100}$/),
    attempt: z.number().int().min(0),
    parties: z.array(z.string().max(64)).max(64).optional(),
  }),
  payload: z.unknown().optional(),
})
const reply = z.object({ state: z.enum(branchStates).optional(), error: z.string().optional() })
const maxReplyBytes = 1024 * 1024

export function participantAt<Payload>(
  fetch: Fetch,
  url: string,
  headers: Readonly<Record<string, string>> = {},
): Participant<Payload> {
  httpUrlArgument('url', url)
  const post = async (
    call: z.infer<typeof request>['call'],
    { signal, ...branch }: Branch,
    payload?: Payload,
  ) => {
    const traceparent = currentTraceparent()
    const response = await fetch(url, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        ...(traceparent === undefined ? {} : { traceparent }),
        ...headers,
      },
      // The participant's web framework parses this JSON, and would round a large integer.
      body: JSON.stringify({ call, branch, payload }, (_, part: unknown) =>
        typeof part === 'bigint' ? String(part) : part,
      ),
      // A redirect to a login page must not count as a yes.
      redirect: 'manual',
      signal,
    }).catch((error: Error) => {
      const message = `${new URL(url).host} cannot be reached: ${failureText(error.cause ?? error)}`
      throw new AlthingError('unavailable', message, { outcome: 'unknown' })
    })
    const { data } = reply.safeParse(await jsonOf(response).catch(() => undefined))
    if (response.ok && data !== undefined) return data
    const message =
      data?.error ??
      `${new URL(url).host} answered ${response.status}${response.ok ? ' without a JSON object of at most 1 MiB' : ''}`
    throw response.status === 409
      ? reject(message)
      : new AlthingError('unavailable', message, { outcome: 'unknown' })
  }
  const calls = branchCalls.map((call) => [
    call,
    async (branch: Branch, payload?: Payload) => void (await post(call, branch, payload)),
  ])
  return {
    ...(Object.fromEntries(calls) as Participant<Payload>),
    state: async (branch) =>
      checkedDocument('state', z.enum(branchStates), (await post('state', branch)).state),
  }
}

async function jsonOf({ body }: Response): Promise<unknown> {
  return JSON.parse(new TextDecoder().decode(await readStart(body, maxReplyBytes)))
}

/** The server's end of {@link participantAt}: passes a request to the participant, and returns the response. */
export async function replyOf(
  world: Pick<World, 'logger' | 'isSimulated'>,
  participant: Participant<never>,
  body: unknown,
): Promise<ParticipantReply> {
  let parsed: z.infer<typeof request> | undefined
  try {
    parsed = checkedDocument('body', request, body)
    const { call, branch, payload } = parsed
    if (participant[call] === undefined)
      throw reject(
        `this participant cannot ${call}: it does not implement that step of the transaction protocol`,
      )
    const state = await participant[call](branch, payload as never)
    return { status: 200, body: call === 'state' ? { state: state as BranchState } : {} }
  } catch (error) {
    const body = { error: errorText(error) }
    if (parsed === undefined) return { status: 400, body }
    if (retryHintOf(error).reason === 'rejected') return { status: 409, body }
    const message =
      'a participant failed to handle a request of a distributed transaction; responding to the coordinator with status 503'
    logUserError(world, 'warn', message, error, { call: parsed.call, branch: parsed.branch.id })
    return { status: 503, body }
  }
}
