/** A folder serves one process. Several instances need a cluster: althing://HOST:PORT,HOST:PORT,HOST:PORT */
export const althingUrl = process.env.ALTHING_URL || 'file:./data/store'

/** Running jobs outlast a database restart of this length. Those of a crashed process wait about twice as long. */
export const maxOutage = '30s'

/** In a container, set HOST=0.0.0.0. */
export const host = process.env.HOST || '127.0.0.1'

export const port = Number(process.env.PORT || 3000)
