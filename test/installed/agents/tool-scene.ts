import { once } from 'node:events'
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { expect, onTestFailed, onTestFinished } from 'vitest'
import {
  type ChatRequest,
  type Script,
  startScriptedModel,
} from '../../../apps/starter/agents/src/scripted-model.ts'
import { eventually, pause, within } from '../../processes/support/eventually.ts'
import { ChatClient } from './chat-client.ts'
import { Fleet } from './fleet.ts'
import { thinking } from './thinking.ts'

interface Call {
  /** `AGENT TURN PLACE`. */
  readonly name: string
  readonly caller: string
  readonly key: unknown
  readonly atMs: number
}

const agentCount = 200
const timeoutMs = 240_000
const plan = ['search', 'sendMail', 'research', 'search', 'search']
/** Each agent's turn pauses in one of these calls, so that a fault hits every kind. */
const holds = ['model 0', 'tool 0', 'tool 1', 'model 2', 'sub model 0', 'sub tool 0', 'tool 3']

/** Agents whose turns have five tool calls, with a model and a tool service that record every call. */
export class ToolScene {
  fleet!: Fleet
  held: (Call & { release(): void })[] = []
  #clients: ChatClient[] = []
  readonly #calls: Call[] = []
  /** The text of each model call's last attempt. */
  readonly #texts = new Map<string, string>()

  static async start(folder: string, storeUrl: string): Promise<ToolScene> {
    const [scene, over] = [new ToolScene(), new AbortController()]
    const model = await startScriptedModel((request) => scene.#model(request))
    const tools = createServer(
      (request, response) =>
        void scene.#tool(request).then(
          () => response.end('done'),
          () => response.destroy(),
        ),
    )
    // On a busy machine, closing an idle connection could fail a call.
    tools.keepAliveTimeout = model.server.keepAliveTimeout = 0
    await once(tools.listen(0, '127.0.0.1'), 'listening')
    const toolsUrl = `http://127.0.0.1:${(tools.address() as AddressInfo).port}`
    const fleet = new Fleet(folder, { ALTHING_URL: storeUrl, MODEL_URL: model.url, TOOLS_URL: toolsUrl })
    scene.fleet = fleet
    scene.#clients = Array.from(
      { length: agentCount },
      (_, at) => new ChatClient(fleet, `${at}`, over.signal),
    )
    onTestFailed(() => console.log(fleet.started.map(({ errors }) => errors.slice(-3_000)).join('\n---\n')))
    onTestFinished(async () => {
      over.abort()
      for (const server of [tools, model.server]) server.close()
      await fleet.close()
    })
    return scene
  }

  /** Runs `fault` while every turn is in a call. Each client must end with the whole answer, as it is stored. */
  async takeTurn(turn: number, fault: (release: (caller: string) => void) => Promise<void>): Promise<void> {
    const { answered } = await this.#ask(turn)
    await fault((caller) =>
      this.held.filter((call) => call.caller === caller).forEach((call) => call.release()),
    )
    for (const call of this.held) call.release()
    await within(`all answers of turn ${turn} end`, answered, timeoutMs)
    for (const client of this.#clients) {
      const answer = [...plan, 'last']
        .map((_, round) => this.#texts.get(`${client.agent} ${turn} model ${round}`))
        .join('')
      expect(client.answers[turn]).toBe(answer)
      expect(await client.history()).toContain(answer)
    }
  }

  /** Half of the calls end as Stop is sent, and half after its reply. Returns the check for later calls. */
  async stopTurn(turn: number): Promise<() => object> {
    const { answered } = await this.#ask(turn)
    const stops = await Promise.all(
      this.#clients.map(async (client, at) => {
        await pause(100 * at)
        const [prefix, races] = [`${client.agent} ${turn} `, at % 2 === 0]
        const call = this.held.find(({ name }) => name.startsWith(prefix))
        const sentMs = performance.now()
        if (races) call?.release()
        await client.stop()
        call?.release()
        return { client, prefix, races, sentMs, repliedMs: performance.now() }
      }),
    )
    await within('all stopped answers end', answered, timeoutMs)
    return () => {
      const lateMs = stops.flatMap(({ client, prefix, races, sentMs, repliedMs }) => {
        const calls = this.#calls.filter(({ name }) => name.startsWith(prefix))
        // A racing call may have been on its way.
        expect(calls.filter(({ atMs }) => atMs > repliedMs).length).toBeLessThanOrEqual(Number(races))
        if (!races) expect(client.answers[turn]).toMatch(/stopped$/)
        return calls.filter(({ key }) => key !== undefined).map(({ atMs }) => atMs - sentMs)
      })
      return {
        calls: this.#calls.length,
        lastToolAfterStopMs: Math.max(...lateMs),
        slowestStopMs: Math.max(...stops.map(({ sentMs, repliedMs }) => repliedMs - sentMs)),
      }
    }
  }

  repeated(): string[] {
    return this.#calls
      .map(({ name }) => name)
      .sort()
      .filter((name, at, all) => name === all[at - 1])
  }

  expectOneKeyPerTool(): void {
    const calls = this.#calls.filter(({ name }) => name.includes('tool'))
    const distinct = (field: keyof Call) => new Set(calls.map((call) => call[field])).size
    expect(distinct('key')).toBe(distinct('name'))
  }

  async #ask(turn: number) {
    this.held = []
    const answered = Promise.all(this.#clients.map((client) => client.ask(turn)))
    await eventually(`every turn ${turn} is in a call`, () => this.held.length === agentCount, timeoutMs)
    return { answered }
  }

  async *#model({ model, messages }: ChatRequest): Script {
    const question = messages.findLast(({ role }) => role === 'user')?.content as string
    const round = messages
      .slice(messages.findLastIndex(({ role }) => role === 'user'))
      .filter(({ role }) => role === 'tool').length
    const [name, text] = [`${question} model ${round}`, `call ${this.#calls.length}`]
    this.#texts.set(name, `${text}. `)
    const recorded = this.#record(name, model)
    yield text
    yield* thinking(recorded)
    yield '. '
    const tool = (question.endsWith('sub') ? ['search'] : plan)[round]
    const label = `${question} tool ${round}`
    if (tool !== undefined)
      yield { tool, input: { query: label, to: 'bob', text: label, topic: `${question} sub` } }
  }

  async #tool(request: IncomingMessage): Promise<void> {
    const { text, query = text } = (await json(request)) as { text: string; query?: string }
    await this.#record(query, request.url?.split('/')[1] as string, request.headers['idempotency-key'])
  }

  async #record(name: string, caller: string, key?: unknown): Promise<void> {
    const call = { name, caller, key, atMs: performance.now() }
    this.#calls.push(call)
    const [agent, , ...place] = name.split(' ')
    if (
      place.join(' ') === holds[Number(agent) % holds.length] &&
      !this.held.some((each) => each.name === name)
    )
      await new Promise<void>((release) => this.held.push({ ...call, release }))
  }
}
