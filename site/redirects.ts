// Keeps the addresses of moved pages working, on any static server.
import { html } from 'hono/html'
import { addressOf, languages, linkBetween } from '../scripts/docs/addresses.ts'
import type { Repository } from '../scripts/docs/repository.ts'

export function redirectsOf(repository: Repository): { address: string; page: string }[] {
  const moved = JSON.parse(repository.read('site/moved-pages.json')) as Readonly<Record<string, string>>
  return Object.entries(moved).flatMap(([from, to]) =>
    languages.map((language) => {
      const address = addressOf(from, language)
      const link = linkBetween(address, addressOf(to, language))
      // Only the script can keep the anchor.
      const page = html`<!doctype html>
<meta charset="utf-8">
<title>Althing</title>
<link rel="icon" href="${linkBetween(address, 'assets/icon.svg')}">
<link rel="canonical" href="${link}">
<noscript><meta http-equiv="refresh" content="0; url=${link}"></noscript>
<a href="${link}">${to}</a>
<script>location.replace(document.links[0].href + location.hash)</script>
`
      return { address, page: String(page) }
    }),
  )
}
