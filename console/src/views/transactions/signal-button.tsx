import { useState } from 'preact/hooks'
import type { WorkflowHistory } from '../../../../src/blocks/workflows/api/workflow-history.ts'
import { blocks } from '../../api/blocks.ts'
import { Dialog } from '../../parts/dialog.tsx'
import { Field } from '../../parts/field.tsx'
import { attempt } from '../../parts/toasts.tsx'
import { t } from './text.ts'

interface SignalButtonProps {
  readonly history: WorkflowHistory
  readonly onSent: () => void
}

/** Sends a signal, and suggests the name that the workflow is waiting for. */
export function SignalButton({ history: { name, id, steps }, onSent }: SignalButtonProps) {
  const [signal, setSignal] = useState<string>()
  const [value, setValue] = useState('')
  const awaited = steps.find(({ kind, state }) => kind === 'wait' && state === 'waiting')
  const send = async (chosen: string) => {
    setSignal(undefined)
    await attempt(async () => {
      const { isNew } = await blocks.workflows.signal({
        name,
        id,
        signal: chosen,
        value: value || undefined,
      })
      return () => t(isNew ? 'signalSent' : 'signalDropped')
    })
    onSent()
  }
  return (
    <>
      <button
        class="button"
        type="button"
        onClick={() => setSignal(awaited?.name.replace(/#\d+$/, '') ?? '')}
      >
        {t('signal')}
      </button>
      {signal === undefined ? null : (
        <Dialog
          title={`${name} ${id}`}
          confirmText={t('signal')}
          canConfirm={signal !== ''}
          onConfirm={() => void send(signal)}
          onClose={() => setSignal(undefined)}
        >
          <p>{t('signalMeaning')}</p>
          <Field label={t('signalName')} value={signal} onInput={setSignal} />
          <Field label={t('signalValue')} isMonospace value={value} onInput={setValue} />
        </Dialog>
      )}
    </>
  )
}
