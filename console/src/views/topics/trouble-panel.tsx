import type { TopicReport } from '../../api/types.ts'
import { clusterNowMs } from '../../live/live-state.ts'
import { Badge } from '../../parts/badge.tsx'
import { Panel } from '../../parts/panel.tsx'
import { age, count } from './figures.ts'
import { t } from './text.ts'
import { type Trouble, troublesOf } from './troubles.ts'

export function TroubleBadge({ kind }: Pick<Trouble, 'kind'>) {
  return <Badge tone={kind === 'silent' || kind === 'held' ? 'bad' : 'warn'}>{t(`badge.${kind}`)}</Badge>
}

/** What is stuck, since when, why, and what to do. `isKnown`: the report is fresh and whole. */
export function TroublePanel({ topic, isKnown }: { readonly topic: TopicReport; readonly isKnown: boolean }) {
  const troubles = troublesOf(topic, clusterNowMs.value)
  if (troubles.length === 0) return isKnown ? <p class="notice ok">{t('allWell')}</p> : null
  return (
    <Panel title={t('attention')}>
      <ul class="findings" data-test="troubles">
        {troubles.map(({ kind, group = '', partitions, sinceMs, lag, offset = 0, producer = '' }) => {
          const values = { group, offset, producer, partitions: partitions.join(', '), lag: count(lag) }
          return (
            <li key={`${kind} ${group} ${partitions[0]}`} data-trouble={kind}>
              <TroubleBadge kind={kind} />
              <div class="break">
                {t(`what.${kind}`, { ...values, time: age(sinceMs) })}
                <div class="dim">{t(`do.${kind}`, values)}</div>
              </div>
            </li>
          )
        })}
      </ul>
    </Panel>
  )
}
