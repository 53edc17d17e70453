import { useState } from 'preact/hooks'
import { Dialog } from '../../parts/dialog.tsx'
import { Field } from '../../parts/field.tsx'
import { t } from './text.ts'

/** `force` is a forced `cancel`, and `skipStep` a `skip` of a step that the operator names. */
export type Choice = 'cancel' | 'retry' | 'skip' | 'force' | 'skipStep' | 'restart' | 'terminate'

export interface Asked {
  readonly action: Exclude<Choice, 'force' | 'skipStep'>
  readonly force?: boolean | undefined
  readonly step?: string | undefined
  readonly result?: string | undefined
  readonly reason?: string | undefined
}

interface ActionDialogProps {
  readonly title: string
  readonly choice: Choice
  readonly note?: string
  /** Offered at first. */
  readonly step?: string | undefined
  readonly onConfirm: (asked: Asked) => void
  readonly onClose: () => void
}

/** Says what an action does, and asks for its details. */
export function ActionDialog({
  title,
  choice,
  note,
  step: offered = '',
  onConfirm,
  onClose,
}: ActionDialogProps) {
  const hasStep = choice === 'skipStep' || choice === 'restart'
  const [step, setStep] = useState(hasStep ? offered : '')
  const [result, setResult] = useState('')
  const [reason, setReason] = useState('')
  const confirm = (): void =>
    onConfirm({
      action: choice === 'force' ? 'cancel' : choice === 'skipStep' ? 'skip' : choice,
      force: choice === 'force' || undefined,
      step: step || undefined,
      result: result || undefined,
      reason: reason || undefined,
    })
  return (
    <Dialog
      title={title}
      confirmText={t(choice)}
      isDangerous={choice !== 'retry'}
      canConfirm={choice !== 'skipStep' || step !== ''}
      onConfirm={confirm}
      onClose={onClose}
    >
      <p>{t(`${choice}Meaning`)}</p>
      {note === undefined ? null : <p>{note}</p>}
      {hasStep ? (
        <Field label={t(choice === 'restart' ? 'fromStep' : 'step')} value={step} onInput={setStep} />
      ) : null}
      {choice === 'skipStep' ? (
        <Field label={t('resultJson')} isMonospace value={result} onInput={setResult} />
      ) : null}
      {choice === 'terminate' ? <Field label={t('reason')} value={reason} onInput={setReason} /> : null}
    </Dialog>
  )
}

export function ActionButtons({
  choices,
  onChoose,
}: {
  readonly choices: readonly Choice[]
  readonly onChoose: (choice: Choice) => void
}) {
  return (
    <>
      {choices.map((choice) => (
        <button key={choice} class="button" type="button" onClick={() => onChoose(choice)}>
          {t(choice)}
        </button>
      ))}
    </>
  )
}
