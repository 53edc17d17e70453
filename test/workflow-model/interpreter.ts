import { passOf } from '../../src/blocks/workflows/engine/function-pass.ts'
import type { RunningStep, WorkflowContext, Workflow, WorkflowToken } from 'althing/workflows'
import type { Answers } from './answers.ts'
import type { Entry, Ledger, Run } from './ledger.ts'
import {
  type ChildNode,
  type Flow,
  lastRelease,
  type Leaf,
  type Node,
  type StepNode,
  stubbornMs,
} from './program.ts'
import type { VirtualLoop } from './virtual-loop.ts'
import type { Operator } from './operator.ts'
import { hourMs, type Trouble } from './trouble.ts'

export interface Deployment {
  readonly ledger: Ledger
  readonly loop: VirtualLoop
  readonly handle: Workflow<string, string>
  /** By the name of the child, which is its input. */
  readonly flows: Map<string, Flow>
  readonly release: number
  readonly trouble: Trouble | undefined
  readonly operator: Operator | undefined
  /** With these, every second wait is for a token. */
  readonly answers: Answers | undefined
  readonly compensateLosers: boolean
  readonly reject: (error: Error) => Error
}

/** One execution of a generated workflow's function. */
export class Interpreter {
  readonly #saga: WorkflowContext
  readonly #at: Deployment
  readonly #uuid: string
  readonly #run: Run
  readonly #tokens = new Map<Leaf, WorkflowToken>()
  /** The calls whose failure is a verdict. */
  readonly #limited = new Set<unknown>()
  #isRoot = false
  #hasCalled = false

  constructor(saga: WorkflowContext, deployment: Deployment) {
    this.#saga = saga
    this.#at = deployment
    this.#uuid = saga.uuid()
    deployment.operator?.executes(saga.id, this.#uuid)
    this.#run = deployment.ledger.execute(saga.id, this.#uuid)
  }

  async run({ body, isFinal, resultChars, timeout }: Flow, isRoot: boolean): Promise<string> {
    const run = this.#at.ledger.runs.get(this.#uuid) as Run
    this.#isRoot = isRoot
    run.hasTimeout = timeout !== undefined
    try {
      await this.#nodes(body)
    } catch (error) {
      const { message, details } = error as Error & { readonly details?: { readonly step?: string } }
      run.hasVerdict ||= message === 'gave up' || this.#limited.has(details?.step?.replace(/#\d+$/, ''))
      throw error
    }
    if (isFinal) {
      await this.#saga.pointOfNoReturn()
      await this.#saga.sleep('final', 10)
    }
    return 'r'.repeat(resultChars)
  }

  async #nodes(nodes: readonly Node[]): Promise<void> {
    for (const node of nodes) await this.#node(node)
  }

  async #node(node: Node): Promise<unknown> {
    const [saga, { ledger, release }] = [this.#saga, this.#at]
    switch (node.type) {
      case 'race':
        return await this.#race(node.members)
      case 'all':
        return await Promise.all(node.branches.map((branch) => this.#nodes(branch)))
      case 'catch':
        return await this.#nodes(node.body).catch(({ message, cause }: Error) => {
          const hasCode = (cause as { code?: string } | undefined)?.code === 'card_declined'
          ledger.expect(hasCode || !message.endsWith('declined'), 'an error keeps its code', message)
          return this.#nodes(node.handler)
        })
      case 'finally':
        try {
          return await this.#nodes(node.body)
        } finally {
          await this.#nodes(node.handler)
        }
      case 'patch':
        return release === lastRelease && saga.patched(node.step.name) && (await this.#node(node.step))
      case 'misuse':
        return await saga.step('misuse', () => {}, release === lastRelease ? {} : ({ tries: 1 } as object))
      case 'bug':
        return this.#meetBug(this.#hasCalled ? 'bug between steps' : 'bug before the first step')
      case 'throw':
        throw this.#at.reject(new Error('gave up'))
      default:
        if (this.#needsToken(node)) await this.#createToken(node)
        await this.#call(node)
        return this.#use(node.name)
    }
  }

  async #race(members: readonly Leaf[]): Promise<void> {
    const { ledger, compensateLosers } = this.#at
    for (const { name } of members) ledger.entry(this.#run, name).mayBeAbandoned = true
    for (const member of members) if (this.#needsToken(member)) await this.#createToken(member)
    const calls = Object.fromEntries(members.map((each) => [each.name, this.#call(each)]))
    if (compensateLosers) for (const { name } of members) ledger.entry(this.#run, name).mayLose = true
    const { name: winner } = await this.#saga.race(calls, { compensateLosers })
    this.#use(winner)
  }

  #meetBug(where: string): void {
    if (this.#at.release === lastRelease) return
    this.#at.ledger.troubles.add(where)
    throw new TypeError(where)
  }

  #meetOutage({ attempt }: RunningStep): void {
    const { ledger, loop, trouble } = this.#at
    if (loop.monotonicMs() >= (trouble?.outageMs ?? 0)) {
      if (attempt > 10) ledger.troubles.add(loop.monotonicMs() > 24 * hourMs ? 'outage of days' : 'outage')
      return
    }
    throw Object.assign(new Error('the provider is down'), { status: 503 })
  }

  /** The default pauses would take a thousand attempts through an outage of days. */
  #retriesOf({ trouble }: StepNode): object {
    if (trouble === undefined) return { attempts: 2 }
    const isLong = trouble === 'outage' && (this.#at.trouble?.outageMs ?? 0) > hourMs
    return isLong ? { backoff: { first: '1s', max: '12h' } } : {}
  }

  #needsToken({ type, name }: Leaf): boolean {
    return this.#at.answers !== undefined && type === 'wait' && /[02468]$/.test(name)
  }

  async #createToken(node: Leaf): Promise<void> {
    const timeout = Math.max(1, 'ms' in node ? node.ms : 0)
    this.#tokens.set(node, await this.#saga.createToken(node.name, { timeout }))
  }

  #works(): void {
    if (this.#isRoot) this.#at.ledger.rootWorks(this.#at.loop.wallMs())
  }

  #use(name: string): void {
    // The search for skipped cleanup lets calls return without running them.
    if (passOf(this.#saga)?.isTrial !== true) this.#works()
    if (/^(step|child)/.test(name)) this.#run.used.add(name)
  }

  #call(node: Leaf): Promise<unknown> {
    const [saga, { name }] = [this.#saga, node]
    this.#hasCalled = true
    if (node.type !== 'step' || node.trouble === undefined || node.outcome === 'refuses')
      this.#limited.add(node.type === 'wait' && !this.#tokens.has(node) ? 'event' : name)
    if (node.type === 'step') {
      const options = {
        ...this.#retriesOf(node),
        timeout: node.timeout,
        compensate: this.#compensation(node),
      }
      const values = `${saga.uuid()} at ${saga.now()}`
      const step = saga.step(name, (context) => this.#work(node, context).then(() => values), options)
      const rule = 'a replay gives the values of the first run'
      // A step that runs again ends at another time. One that a search for skipped cleanup leaves out gives a list.
      if (this.#at.operator === undefined)
        step
          .then((first) => this.#at.ledger.expect(first === values || Array.isArray(first), rule, name))
          .catch(() => {})
      return step
    }
    const token = this.#tokens.get(node)
    if (token && this.#at.answers) return this.#at.answers.wait(saga.id, token)
    if (node.type !== 'child')
      return node.type === 'sleep' ? saga.sleep(name, node.ms) : saga.waitFor('event', { timeout: node.ms })
    this.#at.flows.set(name, node.flow)
    const options = {
      id: `${this.#uuid}.${name}`,
      timeout: node.flow.timeout,
      compensate: this.#compensation(node),
    }
    return saga.child(name, this.#at.handle, name, options)
  }

  #compensation(node: StepNode | ChildNode): (() => void) | undefined {
    const { name, undoFrom } = node
    this.#at.ledger.entry(this.#run, name).lackedUndo ||= this.#at.release < undoFrom
    if (this.#at.release < undoFrom) return undefined
    this.#run.undoable.add(name)
    return () => {
      if (node.type === 'step' && node.trouble === 'undo-bug') this.#meetBug('bug in a compensation')
      this.#at.operator?.undid(this.#saga.id, name, `${this.#uuid}.${name}`)
      Object.assign(this.#enter(name), { isApplied: false, wasUndone: true })
    }
  }

  #enter(name: string): Entry {
    const entry = this.#at.ledger.entry(this.#run, name)
    entry.hasOverlap ||= entry.running > 0
    return entry
  }

  async #work(node: StepNode, context: RunningStep): Promise<string> {
    const { name, ms, outcome: faulty, obeysSignal, trouble } = node
    const { ledger, loop, reject, operator } = this.#at
    this.#works()
    const outcome = operator?.hasFixed === true ? 'ok' : faulty
    operator?.ran(this.#saga.id, name, context.key)
    const [entry, { crashes }] = [this.#enter(name), ledger]
    this.#saga.uuid()
    entry.wasCalled = true
    if (trouble === 'bug') this.#meetBug('bug in a step')
    if (trouble === 'outage') this.#meetOutage(context)
    entry.mayBeAbandoned ||= ms === stubbornMs
    entry.running += 1
    ledger.running += 1
    if (ms > 0)
      await new Promise<void>((resolve) => {
        loop.after(ms, resolve)
        if (obeysSignal) context.signal.addEventListener('abort', () => resolve())
      })
    ledger.running -= 1
    if (ledger.crashes > crashes) return await new Promise(() => {})
    entry.running -= 1
    this.#saga.uuid()
    if (obeysSignal) context.signal.throwIfAborted()
    const declined = (): Error => Object.assign(new Error('declined'), { code: 'card_declined' })
    if (outcome === 'refuses') throw reject(declined())
    entry.isApplied = true
    if (outcome === 'fails' || (outcome === 'flaky' && context.attempt === 1)) throw declined()
    return name
  }
}
