import type {
  PlainNotices,
  PlainReply,
  PlainStep,
  PlainValue,
  TakenTokens,
  TokenRequest,
} from '../../src/core/contracts/plain-keys.ts'

interface Item {
  untilMs: number
  readonly stored?: PlainValue
  /** Each with its expiry. */
  readonly members?: Map<string, number>
  readonly fullAtUs?: number
  readonly isOverdrawn?: boolean
  /** Issued with the write that created the key. Only invariants read it. */
  readonly token?: number
}

/** One partition of plain keys. `conformance/redis-plain-keys.test.ts` holds it equal to the Redis scripts. */
export class PlainModel {
  readonly items = new Map<string, Item>()
  head: { revision: number; noticed: number; token: number } | undefined
  readonly #nowUs: () => number
  readonly #publish: (notices: Omit<PlainNotices, 'partition'>) => void

  constructor(nowUs: () => number, publish: (notices: Omit<PlainNotices, 'partition'>) => void) {
    this.#nowUs = nowUs
    this.#publish = publish
  }

  item(key: string): Item | undefined {
    if ((this.items.get(key)?.untilMs ?? 0) < this.#nowUs() / 1_000) this.items.delete(key)
    return this.items.get(key)
  }

  members(key: string): string[] {
    return [...(this.item(key)?.members ?? [])].sort((a, b) => a[1] - b[1]).map(([member]) => member)
  }

  readHead(): { noticed: number; token: number } {
    this.head ??= { revision: this.#nowUs(), noticed: this.#nowUs(), token: 0 }
    return { noticed: this.head.noticed, token: this.head.token }
  }

  write(steps: readonly PlainStep[], lowestToken: number): PlainReply | undefined {
    this.head ??= { revision: 0, noticed: 0, token: 0 }
    const { head } = this
    const revision = Math.max(head.revision + 1, this.#nowUs())
    const token = Math.max(head.token, lowestToken) + 1
    head.revision = revision
    const results: number[] = []
    const notices: PlainValue[] = []
    for (const step of steps) {
      const item = 'key' in step ? this.item(step.key) : undefined
      const untilMs = this.#nowUs() / 1_000 + ('ttlMs' in step ? step.ttlMs : 0)
      if (step.op === 'expect' && (item?.stored?.revision ?? 0) !== step.revision) return undefined
      if (step.op === 'expectMember' && !item?.members?.has(step.value)) return undefined
      if (step.op === 'put')
        this.items.set(step.key, {
          untilMs,
          stored: { revision, value: step.value },
          token: item?.token ?? token,
        })
      if (step.op === 'delete') results.push(Number(this.items.delete(step.key)))
      if (step.op === 'expire' && item) item.untilMs = untilMs
      if (step.op === 'addMember') this.#add(step.key, step.value, untilMs)
      if (step.op === 'removeMember') item?.members?.delete(step.value)
      if (step.op === 'notify') notices.push({ revision, value: step.value })
      if (step.op === 'nextToken') {
        head.token = Math.max(head.token + 1, token)
        results.push(head.token)
      }
    }
    if (notices.length > 0) {
      this.#publish({ after: head.noticed, notices })
      head.noticed = revision
    }
    return [revision, ...results]
  }

  take(key: string, { calls, everyMs, wanted, unused, state, mode }: TokenRequest): TakenTokens {
    const [nowUs, everyUs] = [this.#nowUs(), everyMs * 1_000]
    const eachUs = everyUs / calls
    let fullAtUs = this.item(key)?.fullAtUs ?? 0
    if (fullAtUs === state) fullAtUs -= Math.floor(unused * eachUs)
    let debtUs = Math.min(
      this.item(key)?.isOverdrawn === true ? 2 * everyUs : everyUs,
      Math.max(0, fullAtUs - nowUs),
    )
    const left = Math.max(0, Math.floor((everyUs - debtUs) / eachUs + 1e-6))
    const taken = mode === 'force' || wanted <= left ? wanted : mode === 'all' ? 0 : left
    debtUs = Math.max(0, Math.min(2 * everyUs, debtUs + Math.floor(taken * eachUs)))
    fullAtUs = nowUs + debtUs
    this.items.set(key, { untilMs: fullAtUs / 1_000 + 2, fullAtUs, isOverdrawn: debtUs > everyUs })
    return { taken, left: (calls * (everyUs - debtUs)) / everyUs, state: fullAtUs }
  }

  #add(key: string, member: string, untilMs: number): void {
    const before = this.item(key)
    const live = [...(before?.members ?? [])].filter(([, endMs]) => endMs >= this.#nowUs() / 1_000 - 1_000)
    const members = new Map(live).set(member, untilMs)
    this.items.set(key, { untilMs: Math.max(before?.untilMs ?? 0, untilMs + 1_000), members })
  }
}
