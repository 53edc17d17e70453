import { errorText } from '../../../core/base/error-text.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Alert } from './alert-judge.ts'
import type { AlertSettings } from './alert-settings.ts'
import { notifyWebhook } from './alert-webhook.ts'
import type { Sample } from '../../../core/metrics/metric-table.ts'

/** A node's view of the cluster. */
export interface ClusterView {
  readonly world: World
  readonly clusterId: string
  /** This node's id. */
  readonly node: number
  /** The leader's id as this node knows it, or 0 for none. Only the leader evaluates the rules. */
  leader(): number
  /** The values of these metrics on all nodes, and `up` for each node. */
  samples(names: readonly string[]): Promise<readonly Sample[]>
  /** Replaces `AlthingNoLeader` on a storage engine that has no Althing leader. */
  readonly outage?: Pick<Alert, 'rule' | 'labels' | 'summary'>
}

/**
 * Notifies the webhook when the cluster has no leader, since no node then evaluates rules and nothing can be stored.
 * Among the nodes that reach each other, the one with the lowest id sends the notice.
 */
export class LeaderlessNotice {
  readonly #options: ClusterView
  #sinceMs: number | undefined
  #announced: Alert | undefined

  constructor(options: ClusterView) {
    this.#options = options
  }

  async check({ plans, webhook, secret }: AlertSettings, signal: AbortSignal): Promise<void> {
    const { world, clusterId } = this.#options
    const notice = await this.#dueNotice(plans)
    if (notice === undefined) return
    try {
      if (webhook !== undefined)
        await notifyWebhook(world, { url: webhook, secret }, clusterId, [notice], signal)
      const isOver = notice.state === 'ended'
      world.logger.log(isOver ? 'info' : 'error', isOver ? 'an alert was resolved' : 'an alert is firing', {
        ...notice,
      })
      this.#announced = isOver ? undefined : notice
    } catch (error) {
      world.logger.log('warn', 'could not deliver an alert to the webhook; retrying', {
        error: errorText(error),
      })
    }
  }

  /** Returns the start or the end of an outage, if this node should announce one now. */
  async #dueNotice(plans: AlertSettings['plans']): Promise<Alert | undefined> {
    const { world, node, leader, outage } = this.#options
    const rule = outage?.rule ?? 'AlthingNoLeader'
    const nowMs = world.clock.wallMs()
    this.#sinceMs = leader() === 0 ? (this.#sinceMs ?? nowMs) : undefined
    const sinceMs = this.#sinceMs
    if (sinceMs === undefined)
      return this.#announced && { ...this.#announced, state: 'ended', endedMs: nowMs }
    const plan = plans.find((each) => each.rule.name === rule)
    if (this.#announced !== undefined || plan === undefined || nowMs - sinceMs < plan.forMs) return undefined
    if (!(await this.#hasLowestId())) return undefined
    const summary = `node ${node} sees no leader, so it cannot accept writes`
    const labels = { node: String(node) }
    const { severity } = plan
    return { rule, labels, severity, summary, advice: plan.rule.advice, state: 'firing', sinceMs, ...outage }
  }

  async #hasLowestId(): Promise<boolean> {
    const up = (await this.#options.samples([])).filter(({ name, value }) => name === 'up' && value === 1)
    return up.every(({ labels }) => Number(labels['node']) >= this.#options.node)
  }
}
