// Follows a link to a page or a heading that has moved. Without scripts, the reader sees the new link instead.
const place = document.getElementById(decodeURIComponent(location.hash.slice(1))) ?? document.querySelector(".moved .page");
if (place?.closest(".moved")) location.replace(place.querySelector("a").href);
