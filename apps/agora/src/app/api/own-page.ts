import { AlthingError } from '../../althing.ts'

/**
 * Keeps the pages of other sites out. A browser says in `Origin` which site's page sends a request that changes something, or opens a WebSocket. Programs
 * send none. Throws `permission-denied`.
 */
export function assertOwnPage(header: (name: string) => string | undefined): void {
  const origin = header('origin')
  if (origin === undefined) return
  const host = header('x-forwarded-host') ?? header('host')
  if (URL.canParse(origin) && new URL(origin).host === host) return
  throw new AlthingError('permission-denied', `pages of ${origin} may not use Agora for their visitors`, {
    outcome: 'none',
  })
}
