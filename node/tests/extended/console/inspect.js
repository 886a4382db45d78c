// Lists what is cut off, or has less contrast than 4.5:1 (WCAG 2.2, 1.4.3), with all forms unfolded.

globalThis.inspect = () => {
  for (const details of document.querySelectorAll("details")) details.open = true;
  const channels = (colour) => colour.match(/[\d.]+/g).map(Number);
  const luminance = (colour) => {
    const linear = (value) => (value / 255 <= 0.04045 ? value / 255 / 12.92 : ((value / 255 + 0.055) / 1.055) ** 2.4);
    const [red, green, blue] = channels(colour).map(linear);
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
  };
  const background = (element) => {
    const colour = getComputedStyle(element).backgroundColor;
    return channels(colour)[3] === 0 ? background(element.parentElement) : colour;
  };
  const width = document.documentElement.clientWidth;
  const faults = document.documentElement.scrollWidth > width ? ["the page scrolls sideways"] : [];
  for (const element of document.querySelectorAll("body *:not(.skip, th.act span, option)")) {
    if (!element.checkVisibility()) continue;
    const style = getComputedStyle(element);
    const [dark, light] = [luminance(style.color), luminance(background(element))].sort((a, b) => a - b);
    const hasText = Array.from(element.childNodes).some((node) => node.nodeType === Node.TEXT_NODE);
    if (hasText && (light + 0.05) / (dark + 0.05) < 4.5) faults.push(`low contrast: ${element.outerHTML}`);
    // On a wide screen a row shows only the beginning of its data.
    const isClipped =
      !element.matches("input, textarea") && style.overflowX !== "visible" && element.scrollWidth > element.clientWidth;
    if (width <= 400 && (isClipped || element.getBoundingClientRect().right > width))
      faults.push(`cut: ${element.outerHTML}`);
  }
  return faults;
};
