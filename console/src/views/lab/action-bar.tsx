import { signal } from '@preact/signals'
import { type Action, labLimits, type Target, traitsOf } from '../../../../src/testing/lab/lab-run.ts'
import { Choice } from './choice.tsx'
import { describeAction, formatMs, targetName } from './describe.ts'
import { isPlaying, nowMs, show } from './player.ts'
import { chosen, setup, withAction } from './runs.ts'
import { t } from './text.ts'

const slowByMs = 300

const wantedPeer = signal<number | undefined>(undefined)
const wantedCopies = signal<number | undefined>(undefined)
const said = signal<Action | undefined>(undefined)

const protocols = () => [setup.value.protocol, setup.value.beside ?? setup.value.protocol]
const numbers = () => Array.from({ length: setup.value.nodes }, (_, at) => at + 1)
const peers = () => numbers().filter((each) => each !== chosen.value)
const hasCopies = () => protocols().includes('quorum')
// A choice counts only while the setup allows it.
const peerNow = () => peers().find((each) => each === wantedPeer.value)
const copiesNow = () => numbers().find((each) => hasCopies() && each === wantedCopies.value)

function actionOf(type: Action['type'], node: Target, peer: Target | undefined, copies?: number): Action {
  const atMs = Math.ceil(nowMs.value)
  const link = peer === undefined ? { node } : { node, peer }
  if (type === 'cut') return { atMs, type, ...link }
  if (type === 'slow') return { atMs, type, ...link, delayMs: slowByMs }
  if (type === 'split') return { atMs, type, nodes: Object.values(link) }
  const quorum = copies === undefined ? {} : { copies }
  if (type === 'read') return { atMs, type, node, ...quorum }
  if (type === 'write') {
    const last = Math.max(0, ...setup.value.actions.map((each) => (each.type === 'write' ? each.value : 0)))
    return { atMs, type, node, value: (last % labLimits.maxValue) + 1, ...quorum }
  }
  // A role names a running node, and not the one that had the fault. So these two then apply to all nodes.
  if (type === 'heal') return typeof node === 'number' ? { atMs, type, ...link } : { atMs, type }
  if (type === 'revive' && typeof node !== 'number') return { atMs, type }
  return { atMs, type, node }
}

function isPossible(type: Action['type']): boolean {
  const traits = protocols().map(traitsOf)
  if (setup.value.actions.length >= labLimits.maxActions) return false
  if (type === 'lie') return traits.some(({ hasLiars }) => hasLiars)
  if (type === 'write' || type === 'read') return traits.some(({ hasClients }) => hasClients)
  return type !== 'split' || peerNow() !== undefined
}

function act(type: Action['type']): void {
  const action = actionOf(type, chosen.value, peerNow(), copiesNow())
  said.value = action
  show(withAction(action), isPlaying.value ? undefined : action.atMs)
}

function Buttons({ types }: { readonly types: readonly Action['type'][] }) {
  return types.map((type) => (
    <button
      class={type === 'kill' ? 'button danger' : 'button'}
      type="button"
      title={t(`hint.${type}`, { delay: slowByMs })}
      disabled={!isPossible(type)}
      onClick={() => act(type)}
    >
      {t(type)}
    </button>
  ))
}

/** Each button adds one action at the present time, and the lab runs again. */
export function ActionBar() {
  return (
    <div class="lab-acts" role="group" aria-label={t('act')}>
      <div class="lab-buttons">
        <Choice<Target>
          label={t('target')}
          values={['leader', 'follower', ...numbers()]}
          current={chosen.value}
          textOf={targetName}
          onChoose={(each) => (chosen.value = each)}
        />
        <Buttons types={['kill', 'revive', 'lie']} />
      </div>
      <div class="lab-buttons">
        <Choice
          label={t('link')}
          values={[undefined, ...peers()]}
          current={peerNow()}
          textOf={(each) => (each === undefined ? t('all') : targetName(each))}
          onChoose={(each) => (wantedPeer.value = each)}
        />
        <Buttons types={['cut', 'slow', 'split', 'heal']} />
      </div>
      <div class="lab-buttons">
        {hasCopies() ? (
          <Choice
            label={t('copies')}
            values={[undefined, ...numbers()]}
            current={copiesNow()}
            textOf={(each) => String(each ?? t('majority'))}
            onChoose={(each) => (wantedCopies.value = each)}
          />
        ) : null}
        <Buttons types={['write', 'read']} />
      </div>
      <Announcement />
    </div>
  )
}

/** Tells a screen reader what was added, and everyone when the list is full. */
function Announcement() {
  const isFull = setup.value.actions.length >= labLimits.maxActions
  const action = said.value
  const added = action && t('moment.action', { at: formatMs(action.atMs), action: describeAction(action) })
  return (
    <p class={isFull ? 'lab-wrong' : 'lab-unseen'} role="status">
      {isFull ? t('full', { max: labLimits.maxActions }) : added}
    </p>
  )
}
