// The files of Page. As SwiftPM's embedded resources they would be array literals, which take Swift half a minute to compile.
#include "CDashboard.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char api_js[] = {
#embed "../Page/api.js"
};
static const unsigned char app_js[] = {
#embed "../Page/app.js"
};
static const unsigned char chart_js[] = {
#embed "../Page/chart.js"
};
static const unsigned char condition_js[] = {
#embed "../Page/condition.js"
};
static const unsigned char config_js[] = {
#embed "../Page/config.js"
};
static const unsigned char district_js[] = {
#embed "../Page/district.js"
};
static const unsigned char dom_js[] = {
#embed "../Page/dom.js"
};
static const unsigned char finder_js[] = {
#embed "../Page/finder.js"
};
static const unsigned char flowing_js[] = {
#embed "../Page/flowing.js"
};
static const unsigned char format_js[] = {
#embed "../Page/format.js"
};
static const unsigned char gateways_js[] = {
#embed "../Page/gateways.js"
};
static const unsigned char icon_svg[] = {
#embed "../Page/icon.svg"
};
static const unsigned char index_html[] = {
#embed "../Page/index.html"
};
static const unsigned char layout_js[] = {
#embed "../Page/layout.js"
};
static const unsigned char lines_js[] = {
#embed "../Page/lines.js"
};
static const unsigned char map_js[] = {
#embed "../Page/map.js"
};
static const unsigned char nodes_js[] = {
#embed "../Page/nodes.js"
};
static const unsigned char panel_js[] = {
#embed "../Page/panel.js"
};
static const unsigned char parts_js[] = {
#embed "../Page/parts.js"
};
static const unsigned char picture_js[] = {
#embed "../Page/picture.js"
};
static const unsigned char place_js[] = {
#embed "../Page/place.js"
};
static const unsigned char plan_js[] = {
#embed "../Page/plan.js"
};
static const unsigned char question_js[] = {
#embed "../Page/question.js"
};
static const unsigned char release_js[] = {
#embed "../Page/release.js"
};
static const unsigned char service_js[] = {
#embed "../Page/service.js"
};
static const unsigned char services_js[] = {
#embed "../Page/services.js"
};
static const unsigned char state_js[] = {
#embed "../Page/state.js"
};
static const unsigned char style_css[] = {
#embed "../Page/style.css"
};

#define FILE_OF(stem, extension) {#stem "." #extension, stem##_##extension, sizeof stem##_##extension}

static const dashboard_file files[] = {
    FILE_OF(api, js), FILE_OF(app, js), FILE_OF(chart, js), FILE_OF(config, js),
    FILE_OF(district, js), FILE_OF(dom, js), FILE_OF(finder, js), FILE_OF(format, js),
    FILE_OF(icon, svg), FILE_OF(index, html), FILE_OF(layout, js), FILE_OF(lines, js),
    FILE_OF(map, js), FILE_OF(nodes, js), FILE_OF(panel, js), FILE_OF(parts, js),
    FILE_OF(picture, js), FILE_OF(place, js), FILE_OF(plan, js), FILE_OF(question, js),
    FILE_OF(release, js),
    FILE_OF(service, js), FILE_OF(services, js), FILE_OF(state, js), FILE_OF(style, css),
    FILE_OF(condition, js), FILE_OF(flowing, js), FILE_OF(gateways, js),
};

size_t dashboard_file_count(void) { return sizeof files / sizeof *files; }
dashboard_file dashboard_file_at(size_t index) { return files[index]; }
