/** A folder serves one process. Several instances share a server, such as postgres://USER:PASSWORD@HOST/DATABASE */
export const althingUrl = process.env.ALTHING_URL || 'file:./data/store'

/** The release of Althing that this service was written for. Later releases keep its defaults. */
export const compatibility = '0.7'

/** In a container, set HOST=0.0.0.0. */
export const host = process.env.HOST || '127.0.0.1'

export const port = Number(process.env.PORT || 3000)
