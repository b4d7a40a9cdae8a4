// Package routeacl lists what operators can ask of a broker by Quire's private APIs, and the ACLs that each route needs: the admin
// queries, the console's JSON API, backups and erase requests. docs/reference/route-permissions.md is generated from the table.
//
//	I1  a route's handler runs only after Check has passed the route's permission
//	I2  a route that the table lacks needs Alter on the cluster
//
// Handlers and encodings are not known here. Packages admin, rest and api bind their handlers to the names of the table.
package routeacl
