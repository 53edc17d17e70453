import type { BlocksStatus } from '../../api/types.ts'
import { Badge, type Tone } from '../../parts/badge.tsx'
import { Command } from '../../parts/command.tsx'
import { Panel } from '../../parts/panel.tsx'
import { t } from './text.ts'
import { wordsOf } from './trouble-words.ts'
import { type Trouble, troublesOf } from './troubles.ts'

export const tones: Readonly<Record<Trouble['kind'] | 'up', Tone>> = {
  unreadable: 'bad',
  degraded: 'warn',
  failing: 'warn',
  up: 'ok',
  silent: 'warn',
  dead: 'bad',
  full: 'bad',
  filling: 'warn',
  leaving: 'accent',
}

/** What is stuck, since when, why, and what to do. `isFresh`: the status could be read just now. */
export function TroublePanel({
  status,
  isFresh,
}: {
  readonly status: BlocksStatus
  readonly isFresh: boolean
}) {
  const troubles = troublesOf(status)
  if (troubles.length === 0) {
    const isAlone = Math.min(status.nodes.length, status.settings.replicas) === 1
    if (!isFresh || status.blocks === 0) return null
    return <p class={isAlone ? 'notice' : 'notice ok'}>{t(isAlone ? 'oneCopy' : 'allWell')}</p>
  }
  return (
    <Panel title={t('attention')}>
      <ul class="findings" data-test="troubles">
        {troubles.map((trouble) => {
          const [what, advice, command] = wordsOf(trouble, status)
          return (
            <li key={'node' in trouble ? trouble.node.id : trouble.kind} data-trouble={trouble.kind}>
              <Badge tone={tones[trouble.kind]}>{t(`state.${trouble.kind}`)}</Badge>
              <div class="break">
                {what}
                <div class="dim">{advice}</div>
                {command === undefined ? null : <Command text={command} />}
              </div>
            </li>
          )
        })}
      </ul>
    </Panel>
  )
}
