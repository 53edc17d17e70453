import { errorText } from '../../../core/base/error-text.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Alert } from './alert-judge.ts'
import type { AlertSettings } from './alert-settings.ts'
import { tellWebhook } from './alert-webhook.ts'
import type { Sample } from '../../../core/metrics/metric-table.ts'

/** A node's view of the cluster. */
export interface ClusterSight {
  readonly world: World
  readonly clusterId: string
  /** Id of this node. */
  readonly node: number
  /** The node that leads the cluster, as this one knows; 0: none. Only the leader judges. */
  leader(): number
  /** The values of these metrics on all nodes, and `up` for each node. */
  samples(names: readonly string[]): Promise<readonly Sample[]>
  /** Replaces `AlthingNoLeader`, on an engine that has no leader of ours. */
  readonly outage?: Pick<Alert, 'rule' | 'labels' | 'summary'>
}

/**
 * Tells the webhook when there is no leader: nobody judges then, and nothing can be stored. Of the nodes that reach each other the one with the
 * lowest id does it.
 */
export class LeaderlessNotice {
  readonly #options: ClusterSight
  #sinceMs: number | undefined
  #told: Alert | undefined

  constructor(options: ClusterSight) {
    this.#options = options
  }

  async look({ plans, webhook, secret }: AlertSettings, signal: AbortSignal): Promise<void> {
    const { world, clusterId, node, leader, outage } = this.#options
    const rule = outage?.rule ?? 'AlthingNoLeader'
    const nowMs = world.clock.wallMs()
    const plan = plans.find((each) => each.rule.name === rule)
    this.#sinceMs = leader() === 0 ? (this.#sinceMs ?? nowMs) : undefined
    const sinceMs = this.#sinceMs
    let news: Alert | undefined
    if (sinceMs === undefined) {
      if (this.#told !== undefined) news = { ...this.#told, state: 'ended', endedMs: nowMs }
    } else if (this.#told === undefined && plan !== undefined && nowMs - sinceMs >= plan.forMs) {
      const summary = `node ${node} sees no leader, so it cannot accept writes`
      const { severity } = plan
      const { advice } = plan.rule
      news = {
        rule,
        labels: { node: String(node) },
        severity,
        summary,
        advice,
        state: 'firing',
        sinceMs,
        ...outage,
      }
      if (!(await this.#isFirst())) return
    }
    if (news === undefined) return
    try {
      if (webhook !== undefined) await tellWebhook(world, { url: webhook, secret }, clusterId, [news], signal)
      const isOver = news.state === 'ended'
      world.logger.log(isOver ? 'info' : 'error', isOver ? 'an alert was resolved' : 'an alert is firing', {
        ...news,
      })
      this.#told = isOver ? undefined : news
    } catch (error) {
      world.logger.log('warn', 'could not deliver an alert to the webhook; retrying', {
        error: errorText(error),
      })
    }
  }

  async #isFirst(): Promise<boolean> {
    const up = (await this.#options.samples([])).filter(({ name, value }) => name === 'up' && value === 1)
    return up.every(({ labels }) => Number(labels['node']) >= this.#options.node)
  }
}
