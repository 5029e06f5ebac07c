// Express with its defaults: a route for each plain page, and behind those the files. Each host name has a folder.
// usage: express.js ADDRESS PORT FOLDER
const express = require("express");
const fs = require("fs");

const [address, port, folder] = process.argv.slice(2);

function addRoutes(site, root, path) {
  for (const entry of fs.readdirSync(root + path, { withFileTypes: true })) {
    const page = `${path}/${entry.name}`;
    if (entry.isDirectory()) addRoutes(site, root, page);
    else if (/^[\w/.]+$/.test(page)) site.get(page, (_, response) => response.send(fs.readFileSync(root + page, "utf8")));
  }
}

const sites = new Map();
for (const host of fs.readdirSync(folder)) {
  const site = express.Router();
  addRoutes(site, `${folder}/${host}`, "");
  sites.set(host, site.use(express.static(`${folder}/${host}`)));
}

express()
  .use((request, response, next) => {
    response.set("x-target", request.originalUrl);
    const site = sites.get((request.hostname || "").toLowerCase());
    if (site) site(request, response, next);
    else next();
  })
  .listen(Number(port), address);
