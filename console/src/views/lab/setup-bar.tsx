import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { labLimits, labProtocols } from '../../../../src/testing/lab/lab-run.ts'
import { Choice } from './choice.tsx'
import { protocolName } from './describe.ts'
import type { Setup } from './link.ts'
import { show } from './player.ts'
import { changed, nodesMinOf, setup } from './runs.ts'
import { t } from './text.ts'

const durationsMs = [3_000, 5_000, 10_000, 20_000, 30_000]
const change = (to: Partial<Setup>) => show(changed(to))

export function SetupBar() {
  const { protocol, beside, nodes, durationMs } = setup.value
  const least = nodesMinOf(setup.value)
  return (
    <div class="lab-setup" role="group" aria-label={t('setup')}>
      <Choice
        label={t('protocol')}
        values={labProtocols}
        current={protocol}
        textOf={protocolName}
        onChoose={(each) => change({ protocol: each })}
      />
      <Choice
        label={t('beside')}
        values={[undefined, ...labProtocols]}
        current={beside}
        textOf={(each) => (each === undefined ? t('nothing') : protocolName(each))}
        onChoose={(each) => change({ beside: each })}
      />
      <Choice
        label={t('nodes')}
        values={Array.from({ length: labLimits.maxNodes - least + 1 }, (_, at) => least + at)}
        current={nodes}
        onChoose={(each) => change({ nodes: each })}
      />
      <Choice
        label={t('duration')}
        values={[...new Set([...durationsMs, durationMs])].toSorted((a, b) => a - b)}
        current={durationMs}
        textOf={(ms) => `${ms / 1_000} s`}
        onChoose={(each) => change({ durationMs: each })}
      />
      <Seed />
    </div>
  )
}

function Seed() {
  const { seed } = setup.value
  const typed = useSignal(String(seed))
  useEffect(() => void (typed.value = String(seed)), [seed, typed])
  const isValid = () => /^\s*\d+\s*$/.test(typed.value) && Number(typed.value) <= labLimits.maxSeed
  return (
    <>
      <label class="lab-choice">
        <span>{t('seed')}</span>
        <input
          type="text"
          inputMode="numeric"
          value={typed.value}
          aria-invalid={!isValid()}
          onInput={(event) => (typed.value = event.currentTarget.value)}
          onChange={() => isValid() && change({ seed: Number(typed.value) })}
        />
      </label>
      <button class="button small" type="button" onClick={() => change({ seed: (seed + 1) >>> 0 })}>
        {t('nextSeed')}
      </button>
      {isValid() ? null : (
        <p class="lab-wrong" role="alert">
          {t('wrongSeed', { max: labLimits.maxSeed })}
        </p>
      )}
    </>
  )
}
