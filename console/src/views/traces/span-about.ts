import type { Span } from '../../api/types.ts'

const telling = ['althing.subject', 'http.route', 'url.path', 'db.query.summary'] as const

/** What an operation is about, where its name does not say so. */
export function aboutOf({ name, attributes }: Span): string {
  const about = String(telling.map((key) => attributes[key]).find((value) => value !== undefined) ?? '')
  return name.includes(about) ? '' : about
}
