import type { RouteAttempt } from '../../api/types.ts'
import { t } from '../../text/language.ts'

/** As a gateway tells of it: one of another version may know other reasons. */
export interface ShownAttempt {
  readonly instanceId: string
  readonly reason: string
  readonly movedFrom?: { readonly instanceId: string; readonly cause: string } | undefined
  readonly failure?: string | undefined
}

const reasons = {
  owner: 'route.owner',
  session: 'route.session',
  cookie: 'route.cookie',
  shared: 'route.shared',
  balanced: 'route.balanced',
  moved: 'route.moved',
  panic: 'route.panic',
  retry: 'route.retry',
  hedge: 'route.hedge',
} as const satisfies Record<RouteAttempt['reason'], string>

const causes = {
  gone: 'route.from.gone',
  ejected: 'route.from.ejected',
  draining: 'route.from.draining',
  unhealthy: 'route.from.unhealthy',
  full: 'route.from.full',
  failed: 'route.from.failed',
} as const satisfies Record<NonNullable<RouteAttempt['movedFrom']>['cause'], string>

/** Each instance that a request was sent to, with the reason and what came of it. */
export function RouteAttempts({ attempts }: { readonly attempts: readonly ShownAttempt[] }) {
  if (attempts.length === 0) return <span class="dim">{t('route.nowhere')}</span>
  return (
    <>
      {attempts.map((attempt, i) => (
        <div key={i}>
          <span class="mono">{attempt.instanceId}</span> <span class="dim">{whyText(attempt)}</span>
        </div>
      ))}
    </>
  )
}

function whyText({ reason, movedFrom, failure }: ShownAttempt): string {
  const why = isIn(reasons, reason) ? t(reasons[reason]) : reason
  const { cause = '', instanceId = '' } = movedFrom ?? {}
  const from = isIn(causes, cause) ? ` ${t(causes[cause], { from: instanceId })}` : ''
  return `${why}${from}${failure === undefined ? '' : ` · ${failure}`}`
}

function isIn<Known extends object>(known: Known, name: PropertyKey): name is keyof Known {
  return Object.hasOwn(known, name)
}
