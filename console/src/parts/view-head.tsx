import { PartProblem } from './part-problem.tsx'

interface ViewHeadProps {
  readonly title: string
  readonly about?: string
  /** Why what the view shows cannot be read now. */
  readonly problem?: string | undefined
  /** The text of its main button. */
  readonly action?: string
  readonly onAction?: () => void
}

export function ViewHead({ title, about, problem, action, onAction }: ViewHeadProps) {
  return (
    <>
      <div class="view-head">
        <h1>{title}</h1>
        {action === undefined ? null : (
          <span class="actions">
            <button class="button primary" type="button" onClick={onAction}>
              {action}
            </button>
          </span>
        )}
        {about === undefined ? null : <p>{about}</p>}
      </div>
      <PartProblem problem={problem} />
    </>
  )
}
