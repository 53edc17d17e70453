import type { ActorContext } from 'althing/actors'
import type { Althing } from 'althing'
import { dialLines, type Receive, type Send, serveLines, serveWebSockets } from './channel.ts'

export type BareWorkerOptions =
  | { readonly leaderPort: number }
  | { readonly url: string; readonly hasActors: boolean; readonly registerAs: string | undefined }

interface Request {
  readonly id: number
  readonly op: 'timeline' | 'profile' | 'clap'
  readonly as: string
  readonly key: string
}

type Commit = (changes: ReadonlyMap<string, string>) => Promise<unknown>

const commitMs = 20
const maxPuts = 128
const posts = Array.from({ length: 4_096 }, (_, i) =>
  JSON.stringify({ id: `agent-${i}/1`, text: 'word '.repeat(16) }),
)
const somePosts = (): string[] =>
  Array.from({ length: 10 }, () => posts[Math.floor(Math.random() * posts.length)] as string)
const requestsOf = (message: Buffer) => JSON.parse(message.toString()) as Request[]
const replyOf = (id: number, json: string): string => `{"id":${id},"ok":${json}}`

/** Answers timelines from memory. Agents live in a map or in actors. */
export async function startBareWorker(options: BareWorkerOptions): Promise<number> {
  if ('leaderPort' in options) return await serveLines(inMap(toBareLog(options.leaderPort)))
  const althing = await (await import('althing')).open(options.url)
  const receive = options.hasActors ? await inActors(althing) : inMap(toStore(althing))
  if (options.registerAs === undefined) return await serveLines(receive)
  const port = await serveWebSockets(receive)
  await althing.discovery.register({ service: 'agora', id: options.registerAs, address: `127.0.0.1:${port}` })
  return port
}

function toBareLog(port: number): Commit {
  const waiting: (() => void)[] = []
  const send = dialLines(port, () => waiting.shift()?.())
  return (changes) => {
    send(JSON.stringify([...changes]))
    return new Promise<void>((resolve) => waiting.push(resolve))
  }
}

function toStore({ raw }: Althing): Commit {
  return (changes) => {
    const puts = Array.from(
      changes,
      ([id, json]) => ({ op: 'put', key: `/bare/${id}`, value: Buffer.from(json) }) as const,
    )
    const commits: Promise<unknown>[] = []
    while (puts.length > 0) commits.push(raw.txn({ then: puts.splice(0, maxPuts) }))
    return Promise.all(commits)
  }
}

function inMap(commit: Commit): Receive {
  const agents = new Map<string, { claps: number; readonly timeline: readonly string[] }>()
  let changes = new Map<string, string>()
  let client: Send | undefined
  const held: string[] = []
  setInterval(() => {
    if (held.length === 0) return
    const frame = `[${held.splice(0).join()}]`
    void commit(changes).then(() => client?.(frame))
    changes = new Map()
  }, commitMs)
  return (message, reply) => {
    client = reply
    const ready: string[] = []
    for (const { id, op, as, key } of requestsOf(message)) {
      let agent = agents.get(as)
      if (agent === undefined) agents.set(as, (agent = { claps: 0, timeline: somePosts() }))
      if (op === 'timeline') ready.push(replyOf(id, `[${agent.timeline.join()}]`))
      else if (op === 'profile') ready.push(replyOf(id, JSON.stringify({ handle: as, claps: agent.claps })))
      else {
        changes.set(as, `["${key}",${++agent.claps},${agent.timeline[0]}]`)
        held.push(replyOf(id, `${agent.claps}`))
      }
    }
    if (ready.length > 0) reply(`[${ready.join()}]`)
  }
}

async function inActors(althing: Althing): Promise<Receive> {
  type Self = ActorContext<{ claps: number }>
  const actors = althing.actors.open('bare', {
    state: { claps: 0 },
    methods: {
      profile: ({ id, state }: Self) => ({ handle: id, claps: state.claps }),
      clap(self: Self) {
        self.set('claps', self.state.claps + 1)
        return self.state.claps
      },
    },
  })
  await actors.host()
  const ready: string[] = []
  return (message, reply) => {
    const answer = (id: number, json: string): void => {
      if (ready.push(replyOf(id, json)) === 1) setImmediate(() => reply(`[${ready.splice(0).join()}]`))
    }
    for (const { id, op, as, key } of requestsOf(message)) {
      if (op === 'timeline') answer(id, `[${somePosts().join()}]`)
      else {
        const call = op === 'clap' ? actors.call(as, op, undefined, { key }) : actors.call(as, op)
        void call.then((result) => answer(id, JSON.stringify(result)))
      }
    }
  }
}
