// Where this page is served, as the server has written it into the page.
const page = globalThis.document as Document | undefined
const icon = page?.querySelector<HTMLLinkElement>('link[rel=icon]')?.href

/** The path of the console's root, with a trailing slash. */
export const root = icon === undefined ? '/' : new URL(icon).pathname.replace(/[^/]*$/, '')

/** Served by a cluster node, by `althing console`, or by an application. */
export const mode = (page?.documentElement.dataset['mode'] ?? 'node') as 'node' | 'standalone' | 'mounted'

export const isOnNode = mode === 'node'

/** Where the consoles of the other nodes are. Those of a local cluster share the token in this page's address. */
export const memberRoot = root.startsWith('/t/') ? root : '/'
