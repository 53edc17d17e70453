import { z } from 'zod'
import { asAlthingError, invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import type { Member } from '../../../cluster/transport/peer-transport.ts'
import * as answers from '../answers.ts'
import { type ControlClient, processActions } from './control-client.ts'
import type { HttpContext } from '../http-context.ts'
import { jsonRoute, plainRoute, type Route } from '../../../server/http/route.ts'

/** The HTTP routes that inject faults into a local cluster, which a supervisor runs on this machine. */
export function localRoutes(http: HttpContext): Route[] {
  return [
    plainRoute({
      at: 'GET /api/v1/local',
      id: 'getLocal',
      tag: 'local',
      summary: 'Reports whether this node belongs to a local cluster, as started by `althing up`',
      answer: { json: z.object({ supervised: z.boolean() }) },
      handle: async () => ({ supervised: http.control !== undefined }),
    }),
    plainRoute({
      at: 'GET /api/v1/local/processes',
      access: 'operator',
      id: 'listProcesses',
      tag: 'local',
      summary: 'Lists the processes of the local cluster',
      answer: { json: z.array(answers.processStatus) },
      handle: () => supervisor(http).processes(),
    }),
    plainRoute({
      at: 'POST /api/v1/local/processes/{name}/{action}',
      access: 'operator',
      id: 'actOnProcess',
      tag: 'local',
      summary: 'Kills (SIGKILL), pauses (SIGSTOP), resumes (SIGCONT) or starts a process',
      params: z.object({ name: z.string().min(1), action: z.enum(processActions) }),
      answer: { json: answers.processStatus },
      handle: ({ params }) => supervisor(http).act(params.name, params.action),
    }),
    partition(http),
  ]
}

function partition(http: HttpContext): Route {
  return jsonRoute({
    at: 'POST /api/v1/local/partition',
    access: 'operator',
    id: 'partition',
    tag: 'local',
    summary:
      'Simulates a network partition for testing: isolates a node from all other nodes, or reconnects it',
    description:
      'The simulated partition blocks only traffic between nodes, in both directions. Clients can still reach the isolated node.',
    body: {
      json: z.strictObject({ node: z.number().int().min(1), isolated: z.boolean() }),
      bytesMax: 1_024,
    },
    answer: {
      json: z.object({
        blocked: z
          .record(z.string(), z.array(z.number().int()))
          .describe('for each member, the peers that it is cut off from'),
        silent: z
          .array(z.number().int())
          .describe('nodes that did not respond, so the simulated network partition was not changed on them'),
      }),
    },
    handle: async ({ body }) => {
      supervisor(http)
      const { members } = http.members
      if (!members.some(({ id }) => id === body.node))
        throw invalidArgument('node', body.node, `one of ${members.map(({ id }) => id).join(', ')}`)
      return setIsolated(http, body.node, body.isolated)
    },
  })
}

/** Cuts `node` off, or reconnects it. Both sides block each other, so that no message passes either way. */
async function setIsolated(
  http: HttpContext,
  node: number,
  isIsolated: boolean,
): Promise<{ blocked: Record<string, readonly number[]>; silent: number[] }> {
  const { members } = http.members
  const others = members.map(({ id }) => id).filter((id) => id !== node)
  const blocked: Record<string, readonly number[]> = {}
  const silent: number[] = []
  const apply = async (member: Member): Promise<void> => {
    await http.members.call(member, async (client) => {
      const peers = new Set((await client.status()).blocked)
      for (const peer of member.id === node ? others : [node]) {
        if (isIsolated) peers.add(peer)
        else peers.delete(peer)
      }
      await client.blockPeers([...peers])
      blocked[String(member.id)] = [...peers]
    })
  }
  await Promise.all(
    members.map((member) =>
      apply(member).catch((error: unknown) => {
        silent.push(member.id)
        http.world.logger.log('warn', 'could not apply an injected network partition on a member', {
          member: member.id,
          error: asAlthingError(error).message,
        })
      }),
    ),
  )
  http.world.logger.log('warn', 'fault injection: changed a network partition', {
    node,
    isolated: isIsolated,
    silent,
  })
  return { blocked, silent }
}

function supervisor(http: HttpContext): ControlClient {
  if (http.control !== undefined) return http.control
  throw refusal(
    'not-found',
    'no supervisor runs this node: faults can be injected only into a local cluster (althing up, althing demo)',
  )
}
